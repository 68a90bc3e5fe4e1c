local t = setmetatable({}, {__index = function(t, k) return k .. '!' end})
return t.a, t[1], rawget(t, 'a')
--> returns "a!" "1!" nil

local base = {greet = function(self) return self.name end}
local middle = setmetatable({}, {__index = base})
return setmetatable({name = 'n'}, {__index = middle}):greet()
--> returns "n"

local log = {}
local t = setmetatable({old = 1}, {__newindex = function(t, k, v) log[k] = v end})
t.old, t.new = 2, 3
t.old = nil
t.old = 4
return t, log
--> returns {} {"new"=3,"old"=4}

local store = {}
local t = setmetatable({}, {__newindex = store})
t.a = 1
return t, store
--> returns {} {"a"=1}

local t = {}
setmetatable(t, {__index = t})
return t.x
--> raises "p:3: loop in gettable"

local t = {}
setmetatable(t, {__newindex = t})
t.x = 1
--> raises "p:3: loop in settable"

return setmetatable({}, {__index = 5}).x
--> raises "p:1: attempt to index a number value"

local t = setmetatable({}, {__index = function(t, k) return t[k] end})
return t.x
--> raises "p:1: C stack overflow"

local m = {}
for _, e in ipairs{'add', 'sub', 'mul', 'div', 'mod', 'pow', 'unm'} do m['__' .. e] = function(a, b) return e .. type(a) .. type(b) end end
local t = setmetatable({}, m)
return t + 1, 1 - t, t * t, 'a' / t, t % nil, 2 ^ t, -t
--> returns "addtablenumber" "subnumbertable" "multabletable" "divstringtable" "modtablenil" "pownumbertable" "unmtabletable"

local t = setmetatable({}, {__concat = function(a, b) return '(' .. (type(a) == 'table' and 'T' or a) .. (type(b) == 'table' and 'T' or b) .. ')' end})
return 'a' .. 'b' .. t .. 'c' .. 1, t .. t
--> returns "ab(Tc1)" "(TT)"

local m = {__eq = function() return 1 end}
local a, b, c = setmetatable({}, m), setmetatable({}, m), setmetatable({}, {__eq = function() return true end})
return a == b, a ~= b, a == c, a == 1, rawequal(a, b)
--> returns true false false false false

local m = {__lt = function(a, b) return a[1] < b[1] end}
local a, b = setmetatable({1}, m), setmetatable({2}, m)
return a < b, a > b, a <= b, a >= b, pcall(function() return a < 1 end)
--> returns true false true false false "p:3: attempt to compare table with number"

local m = {__le = function() return nil end}
local a = setmetatable({}, m)
return a <= a, pcall(function() return a < a end)
--> returns false false "p:3: attempt to compare two table values"

local t = setmetatable({}, {__call = function(self, ...) return select('#', ...), ... end})
local function tail() return t(3) end
return {t(1, 2)}, {pcall(t, 4)}, tail()
--> returns {2,1,2} {true,1,4} 1 3

local t = setmetatable({}, {__call = {}})
t()
--> raises "p:2: attempt to call local 't' (a table value)"

return #setmetatable({1}, {__len = function() return 9 end})
--> returns 1

return tostring(setmetatable({}, {__tostring = function() return 5 end})), tostring(nil), tostring(cjson.null)
--> returns 5 "nil" "userdata: (nil)"

local t = setmetatable({}, {__metatable = 'hidden'})
return getmetatable(t), pcall(setmetatable, t, {})
--> returns "hidden" false "cannot change a protected metatable"

return setmetatable({}, 1)
--> raises "p:1: bad argument #2 to 'setmetatable' (nil or table expected)"

return getmetatable('').__index == string, getmetatable(1), ('x').y
--> returns true nil nil

local a, b, c = (function() return 1, 2 end)()
return a, b, c
--> returns 1 2 nil

local function f() return 1, 2, 3 end
return {f(), f()}, {(f())}, {f(), nil}, f()
--> returns {1,1,2,3} {1} {1} 1 2 3

local a, b = 1, 2
a, b = b, a
return a, b
--> returns 2 1

local t, i = {}, 1
i, t[i] = i + 1, 20
t[i], i = 30, 5
return t, i
--> returns {20,30} 5

local a = {1}
a = {a, a[1]}
return a
--> returns {{1},1}

local a, b = 1, 2
a = b and a
b = nil or b + a
return a, b
--> returns 1 3

return nil and 1, false or nil, 1 and 2 or 3, nil and 2 or 3, 1 < 2 == true, not nil
--> returns nil nil 2 3 true true

local fs = {}
for i = 1, 3 do fs[i] = function() i = i + 10 return i end end
return fs[1](), fs[1](), fs[2](), fs[3]()
--> returns 11 21 12 13

local fs, i = {}, 0
repeat local j = i fs[#fs + 1] = function() return j end i = i + 1 until j >= 2
return fs[1](), fs[2](), fs[3]()
--> returns 0 1 2

local function counter() local n = 0 return function() n = n + 1 end, function() return n end end
local add, get = counter()
add() add()
return get()
--> returns 2

local n = 1
local function bump() n = n + 10 return 0 end
return n + bump(), n .. bump()
--> returns 11 "110"

local x = 1
local function a() return function() return function() x = x + 1 return x end end end
return a()()(), x
--> returns 2 2

local r = {}
for i = 10, 1, -4 do r[#r + 1] = i end
for i = 0, 0.3, 0.1 do r[#r + 1] = i end
for i = '1', '2' do r[#r + 1] = i end
for i = 1, 0 do r = nil end
return r
--> returns {10,6,2,0,0.10000000000000001,0.20000000000000001,1,2}

for i = 'a', 2 do end
--> raises "p:1: 'for' initial value must be a number"

for i = 1, {} do end
--> raises "p:1: 'for' limit must be a number"

for i = 1, 2, nil do end
--> raises "p:1: 'for' step must be a number"

for k in 5 do end
--> raises "p:1: attempt to call a number value"

for k in next, 5 do end
--> raises "p:1: bad argument #1 to '(for generator)' (table expected, got number)"

local function range(n) return function(_, i) if i < n then return i + 1, i * i, 'x' end end, nil, 0 end
local r = {}
for a, b, c, d in range(3) do r[a] = {b, c, d} end
return r
--> returns {{0,"x"},{1,"x"},{4,"x"}}

local function f(...) return select('#', ...), ... end
return f(nil, nil)
--> returns 2 nil nil

local function f(a, b, ...) local c, d = ... return a, b, c, d, (...) end
return {f(1)}, f(1, 2, 3, 4, 5)
--> returns {1} 1 2 3 4 3

local function f(...) return arg end
local function g(...) local _ = ... return arg end
return f(1, nil, 3), g(1)
--> returns {1,"n"=3,3=3} nil

return select(-1, 1, 2, 3), select(2, 1, 2, 3), select(9, 1)
--> returns 3 2

return select(0)
--> raises "p:1: bad argument #1 to 'select' (index out of range)"

local function loop(n) if n == 0 then return 'done' end return loop(n - 1) end
return loop(30000)
--> returns "done"

local function sum(n) return n == 0 and 0 or n + sum(n - 1) end
return sum(5000)
--> returns 12502500

local function f() return 1 + f() end
return f()
--> raises "p:1: stack overflow"

local t = {a = {b = {}}}
function t.a.b:m(x) return self == t.a.b, x end
function t.a.f(x) return x end
return t.a.f'text', t.a.f{1}, t.a.b:m(2)
--> returns "text" {1} true 2

return #{1, nil, 3}, #{1, nil}, #{nil, nil, 3, nil}, #{n = 1}, #{[1] = 1, [2] = 2, [4] = 4}
--> returns 3 1 0 0 4

local t = {}
for i = 1, 5 do t[i] = i end
t[4] = nil
local a = #t
t[2] = nil
return a, #t
--> returns 3 1

return {[1] = 'a', 'b'}, {'b', [1] = 'a'}, {[2] = 'x', unpack({1, 2})}
--> returns {"b"} {"b"} {1,2}

local t = {[0] = 'zero', [1.5] = 1, [true] = 2, [2 ^ 53] = 3}
local z = 0
return t[-z], t[1.5], t[true], t[2 ^ 53], t['1.5'], t[nil], t[0 / 0]
--> returns "zero" 1 2 3 nil nil nil

local t, z = {a = 1, b = 2, c = 3, d = 4, e = 5, f = 6, g = 7, h = 8, i = 9}, 0
t[-z] = 1
t[z] = t[z] + 1
return t
--> returns {"a"=1,"b"=2,"c"=3,"d"=4,"e"=5,"f"=6,"g"=7,"h"=8,"i"=9,-0=2}

local t = {}
t[nil] = 1
--> raises "p:2: table index is nil"

local t = {}
t[0 / 0] = 1
--> raises "p:2: table index is NaN"

local t = {}
for i = 1, 100 do t['k' .. i], t[i] = i, i end
local n = 0
for k, v in pairs(t) do t[k] = nil n = n + v end
return n, next(t)
--> returns 10100 nil

return next({}, 'absent')
--> raises "invalid key to 'next'"

return '10' + 1, '0x10' * 1, ' 5 ' - 1, -'2', 10 .. 1, '1e1' / 2, '7' % '4', '2' ^ '3'
--> returns 11 16 4 -2 "101" 5 3 8

return 5 % -3, -5 % 3, 5.5 % 2, 1 % 0, 1 / 0, -1 / 0, 5 % (1 / 0), 2 ^ 53 + 1, 0 / 0 == 0 / 0, 0 / 0 <= 1
--> returns -1 1 1.5 nan inf -inf nan 9007199254740992 false false

return 'a' < 'b', 'a' < 'B', '' < 'a', 'a\0b' < 'a\0c', 'abc' <= 'abc', '10' < '9', 1 == '1'
--> returns true false true true true true false

return 1e15 .. '', 1e14 .. '', 99999999999999 .. '', 0.1 .. '', 1 / 3 .. '', 1e-5 .. '', 2 ^ 63 .. '', 5e-324 .. '', 0 / 0 .. '', -1 / 0 .. ''
--> returns "1e+15" "1e+14" "99999999999999" "0.1" "0.33333333333333" "1e-05" "9.2233720368548e+18" "4.9406564584125e-324" "-nan" "-inf"

return tonumber('0x'), tonumber(''), tonumber(' 1 '), tonumber('1e'), tonumber('.'), tonumber('inf'), tonumber('0x.8p1'), tonumber('1 2'), tonumber('+.5e1'), tonumber({})
--> returns nil nil 1 nil nil inf 1 nil 5 nil

return tonumber('ff', 16), tonumber('zz', 36), tonumber('8', 8), tonumber('-1', 2), tonumber(11, 2), tonumber('0x1f', 16), tonumber(('f'):rep(20), 16)
--> returns 255 1295 nil 1.8446744073709552e+19 3 31 1.8446744073709552e+19

return tonumber('1', 99)
--> raises "p:1: bad argument #2 to 'tonumber' (base out of range)"

return type(nil), type(type), type(cjson.null), type(coroutine.create(function() end)), _VERSION, _G._G == _G
--> returns "nil" "function" "userdata" "thread" "Lua 5.1" true

return unpack({1, 2, 3}, -1, 1)
--> returns nil nil 1

return select('#', unpack({}, 1, 7990)), pcall(unpack, {}, 1, 8000)
--> returns 7990 false "too many results to unpack"

local keep = {}
local weak = setmetatable({keep, 'text'}, {__mode = 'v'})
local keys = setmetatable({[keep] = 1}, {__mode = 'k'})
local function fill() weak[3] = {} keys[{}] = 2 end
fill()
collectgarbage()
return weak, keys
--> returns {{},"text"} {{}=1}

return collectgarbage('nonsense')
--> raises "p:1: bad argument #1 to 'collectgarbage' (invalid option 'nonsense')"

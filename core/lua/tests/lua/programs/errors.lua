local t
return t.x
--> raises "p:2: attempt to index local 't' (a nil value)"

local t = {}
return t.a.b
--> raises "p:2: attempt to index field 'a' (a nil value)"

local t = {}
t.a.b = 1
--> raises "p:2: attempt to index field 'a' (a nil value)"

local t = {}
return t[1][2]
--> raises "p:2: attempt to index field '?' (a nil value)"

local t
return (function() return t.x end)()
--> raises "p:2: attempt to index upvalue 't' (a nil value)"

local t = {}
t:missing()
--> raises "p:2: attempt to call method 'missing' (a nil value)"

local t = {}
t.missing()
--> raises "p:2: attempt to call field 'missing' (a nil value)"

local n = 5
n:method()
--> raises "p:2: attempt to index local 'n' (a number value)"

return _VERSION()
--> raises "p:1: attempt to call global '_VERSION' (a string value)"

local t = {}
return (t.a or t.b).c
--> raises "p:2: attempt to index a nil value"

return (1)()
--> raises "p:1: attempt to call a number value"

local a, b = 1, {}
return a + b
--> raises "p:2: attempt to perform arithmetic on local 'b' (a table value)"

local s = 'x'
return s * 2
--> raises "p:2: attempt to perform arithmetic on local 's' (a string value)"

local t = {}
return -t
--> raises "p:2: attempt to perform arithmetic on local 't' (a table value)"

local t = {}
return 'a' .. t.x .. 'b'
--> raises "p:2: attempt to concatenate field 'x' (a nil value)"

local t = {}
return t .. 'a' .. 1
--> raises "p:2: attempt to concatenate local 't' (a table value)"

return 'a' .. true
--> raises "p:1: attempt to concatenate a boolean value"

local n = 1
return #n
--> raises "p:2: attempt to get length of local 'n' (a number value)"

return 1 < '2'
--> raises "p:1: attempt to compare number with string"

return {} <= {}
--> raises "p:1: attempt to compare two table values"

return nil > 1
--> raises "p:1: attempt to compare number with nil"

return missing
--> raises "p:1: Script attempted to access nonexistent global variable 'missing'"

fresh = 1
--> raises "p:1: Attempt to modify a readonly table"

function fresh() end
--> raises "p:1: Attempt to modify a readonly table"

string.fresh = 1
--> raises "p:1: Attempt to modify a readonly table"

rawset(_G, 'a', 1)
--> raises "Attempt to modify a readonly table"

setmetatable(_G, nil)
--> raises "Attempt to modify a readonly table"

getmetatable('').__index = nil
--> raises "p:1: Attempt to modify a readonly table"

table.insert(math, 1)
--> raises "Attempt to modify a readonly table"

return io
--> raises "p:1: Script attempted to access nonexistent global variable 'io'"

return os.execute, os.time, type(os.clock()), pcall(function() return print end)
--> returns nil nil "number" false "p:1: Script attempted to access nonexistent global variable 'print'"

return setfenv
--> raises "p:1: Script attempted to access nonexistent global variable 'setfenv'"

error('plain')
--> raises "p:1: plain"

error('bare', 0)
--> raises "bare"

local function f() error('caller', 2) end
f()
--> raises "p:2: caller"

local function f() error('lost', 2) end
local function g() return f() end
g()
--> raises "lost"

error(42)
--> raises "p:1: 42"

error()
--> raises nil

error({code = 1})
--> raises {"code"=1} nil

error({err = 'ERR field'})
--> raises "ERR field"

return pcall(pcall)
--> returns true false "attempt to call a boolean value"

return pcall(5)
--> returns false "attempt to call a number value"

return pcall(pcall, error, 'x')
--> returns true false "x"

return xpcall(function() error({1}) end, function(e) return e[1] + 1, 'dropped' end)
--> returns false 2

return xpcall(function(...) return select('#', ...), 2 end, error, 5)
--> returns true 0 2

return xpcall(error, error)
--> returns false "error in error handling"

return xpcall(error, function() end)
--> returns false nil

return xpcall(error, 5)
--> returns false "error in error handling"

local n = 0
return xpcall(error, function(e) n = n + 1 if n < 3 then error('again') end return e end)
--> returns false "p:2: again"

return assert(1, 2, 3)
--> returns 1 2 3

assert(false)
--> raises "p:1: assertion failed!"

assert(nil, 'why')
--> raises "p:1: why"

assert(nil, {})
--> raises "p:1: bad argument #2 to 'assert' (string expected, got table)"

assert()
--> raises "p:1: bad argument #1 to 'assert' (value expected)"

return ('x'):rep({})
--> raises "p:1: bad argument #1 to 'rep' (number expected, got table)"

return string.rep()
--> raises "p:1: bad argument #1 to 'rep' (string expected, got no value)"

local t = {rep = string.rep}
return t:rep(1)
--> raises "p:2: calling 'rep' on bad self (string expected, got table)"

return pcall(string.rep)
--> returns false "bad argument #1 to '?' (string expected, got no value)"

local alias = math.floor
return alias('x')
--> raises "p:2: bad argument #1 to 'alias' (number expected, got string)"

return ipairs()
--> raises "p:1: bad argument #1 to 'ipairs' (table expected, got no value)"

local t = {}
local sum = 1 +
2 +
t
--> raises "p:4: attempt to perform arithmetic on local 't' (a table value)"

type(
1,
error('line')
)
--> raises "p:3: line"

local function f() return select(2, pcall(f)) end
return f()
--> returns "C stack overflow"

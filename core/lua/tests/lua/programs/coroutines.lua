local co = coroutine.create(function(a, b) local c, d = coroutine.yield(a + b) return c, d end)
return {coroutine.resume(co, 1, 2)}, {coroutine.resume(co, 3, 4)}, {coroutine.resume(co)}
--> returns {true,3} {true,3,4} {false,"cannot resume dead coroutine"}

local r = {}
for v in coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i) end end) do r[v] = v end
return r
--> returns {1,2,3}

local outer
outer = coroutine.create(function() return coroutine.status(outer), coroutine.wrap(function() return coroutine.status(outer), coroutine.resume(outer) end)() end)
return coroutine.status(outer), {coroutine.resume(outer)}, coroutine.status(outer)
--> returns "suspended" {true,"running","normal",false,"cannot resume normal coroutine"} "dead"

local co
co = coroutine.create(function() return coroutine.running() == co, coroutine.resume(co) end)
return coroutine.running(), coroutine.resume(co)
--> returns nil true true false "cannot resume running coroutine"

local co = coroutine.create(function() local t return t.x end)
return {coroutine.resume(co)}, coroutine.status(co)
--> returns {false,"p:1: attempt to index local 't' (a nil value)"} "dead"

coroutine.wrap(function() error('inner') end)()
--> raises "p:1: p:1: inner"

coroutine.wrap(function() error({1}) end)()
--> raises {1} nil

local f = coroutine.wrap(function() end)
f()
f()
--> raises "p:3: cannot resume dead coroutine"

return coroutine.yield(1)
--> raises "attempt to yield across metamethod/C-call boundary"

return coroutine.wrap(function() return pcall(coroutine.yield, 1) end)()
--> returns false "attempt to yield across metamethod/C-call boundary"

return coroutine.resume(coroutine.create(function() return setmetatable({}, {__index = function() coroutine.yield() end}).x end))
--> returns false "attempt to yield across metamethod/C-call boundary"

return coroutine.resume(coroutine.create(function() for _ in function() coroutine.yield() end do end end))
--> returns false "attempt to yield across metamethod/C-call boundary"

local f = coroutine.wrap(function(...) return coroutine.yield(...) end)
return {f(1, 2)}, f(3, 4)
--> returns {1,2} 3 4

local n = 0
local f = coroutine.wrap(function() while true do n = n + 1 local t = {n} collectgarbage() coroutine.yield(t) end end)
local a = f()
collectgarbage()
return a, f(), n
--> returns {1} {2} 2

return coroutine.create(type)
--> raises "p:1: bad argument #1 to 'create' (Lua function expected)"

return coroutine.resume(1)
--> raises "p:1: bad argument #1 to 'resume' (coroutine expected)"

return cjson.encode({1, 'two', true, cjson.null, {}, {a = {1.5}}}), cjson.encode(nil)
--> returns "[1,\034two\034,true,null,{},{\034a\034:[1.5]}]" "null"

return cjson.encode('"\\/\b\f\n\r\t\0\31\127\200')
--> returns "\034\092\034\092\092\092/\092b\092f\092n\092r\092t\092u0000\092u001f\092u007f\200\034"

return cjson.encode({1e14, 2 ^ 53, 0.1, -1e-7, 123456789012345})
--> returns "[1e+14,9.007199254741e+15,0.1,-1e-07,1.2345678901234e+14]"

return cjson.encode({1, nil, 3}), cjson.encode({[10] = 1}), cjson.encode({[0] = 1}), cjson.encode({[1.5] = 1})
--> returns "[1,null,3]" "[null,null,null,null,null,null,null,null,null,1]" "{\0340\034:1}" "{\0341.5\034:1}"

return cjson.encode({[11] = 1})
--> raises "p:1: Cannot serialise table: excessively sparse array"

return cjson.encode({[true] = 1})
--> raises "p:1: Cannot serialise boolean: table key must be a number or string"

return cjson.encode({type})
--> raises "p:1: Cannot serialise function: type not supported"

return cjson.encode(1 / 0)
--> raises "p:1: Cannot serialise number: must not be NaN or Inf"

return cjson.encode()
--> raises "p:1: bad argument #1 to 'encode' (expected 1 argument)"

local t = {}
t[1] = t
return cjson.encode(t)
--> raises "p:3: Cannot serialise, excessive nesting (1001)"

return cjson.decode(' {"a": [1, -2.5e1, true, null, {}], "b": "x", "b": "y"} ')
--> returns {"a"={1,-25,true,userdata,{}},"b"="y"}

return cjson.decode('"\\u00e9\\ud83d\\ude00\\u0000\\/\\n"')
--> returns "\195\169\240\159\152\128\000/\010"

return cjson.decode('[0x10, +1, 01, Infinity, -inf, NaN, 1.]')
--> returns {16,1,1,inf,-inf,nan,1}

return cjson.decode('')
--> raises "p:1: Expected value but found T_END at character 1"

return cjson.decode('[1,]')
--> raises "p:1: Expected value but found T_ARR_END at character 4"

return cjson.decode('{"a" 1}')
--> raises "p:1: Expected colon but found T_NUMBER at character 6"

return cjson.decode('{1: 2}')
--> raises "p:1: Expected object key string but found T_NUMBER at character 2"

return cjson.decode('[1 2]')
--> raises "p:1: Expected comma or array end but found T_NUMBER at character 4"

return cjson.decode('{"a": 1]')
--> raises "p:1: Expected comma or object end but found T_ARR_END at character 8"

return cjson.decode('1 1')
--> raises "p:1: Expected the end but found T_NUMBER at character 3"

return cjson.decode('"open')
--> raises "p:1: Expected value but found unexpected end of string at character 6"

return cjson.decode('"\\ud83d"')
--> raises "p:1: Expected value but found invalid unicode escape code at character 2"

return cjson.decode('"\\x"')
--> raises "p:1: Expected value but found invalid escape code at character 2"

return cjson.decode('-')
--> raises "p:1: Expected value but found invalid number at character 1"

return cjson.decode('nul')
--> raises "p:1: Expected value but found invalid token at character 1"

return cjson.decode('1\0')
--> raises "p:1: JSON parser does not support UTF-16 or UTF-32"

return #cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000))), pcall(cjson.decode, ('{"a":'):rep(1001))
--> returns 2000 false "Found too many nested data structures (1001) at character 5001"

local json = cjson.new()
return {json.encode_sparse_array(true)}, json.encode({[20] = 1}), cjson.encode_sparse_array()
--> returns {true,2,10} "{\03420\034:1}" false 2 10

local json = cjson.new()
json.decode_array_with_array_mt(true)
return json.encode(json.decode('[[],{}]')), getmetatable(json.decode('[]'))
--> returns "[[],{}]" {"__is_cjson_array"=true}

local json = cjson.new()
return json.encode_number_precision(3), json.encode(math.pi), json.encode_invalid_numbers('null'), json.encode(1 / 0), json.encode_invalid_numbers('on'), json.encode({0 / 0, -1 / 0})
--> returns 3 "3.14" "null" "null" true "[nan,-inf]"

local json = cjson.new()
json.decode_invalid_numbers(false) json.decode_max_depth(1)
return {pcall(json.decode, '01')}, {pcall(json.decode, 'inf')}, pcall(json.decode, '[[]]')
--> returns {false,"Expected value but found invalid number at character 1"} {false,"Expected value but found invalid token at character 1"} false "Found too many nested data structures (2) at character 2"

return {pcall(cjson.encode_number_precision, 15)}, {pcall(cjson.encode_keep_buffer, 'maybe')}, pcall(cjson.encode_max_depth, 1, 2)
--> returns {false,"bad argument #1 to '?' (expected integer between 1 and 14)"} {false,"bad argument #1 to '?' (invalid option 'maybe')"} false "bad argument #2 to '?' (found too many arguments)"

return cmsgpack.pack(0, 127, 128, 256, 65536, 2 ^ 32, -1, -32, -33, -129, -32769, -2 ^ 31 - 1, -2 ^ 63)
--> returns "\000\127\204\128\205\001\000\206\000\001\000\000\207\000\000\000\001\000\000\000\000\255\224\208\223\209\255\127\210\255\255\127\255\211\255\255\255\255\127\255\255\255\211\128\000\000\000\000\000\000\000"

return cmsgpack.pack(1.5, 0.1, 2 ^ 63, 1 / 0, 0 / 0, nil, true, type, cjson.null)
--> returns "\202?\192\000\000\203?\185\153\153\153\153\153\154\202_\000\000\000\202\127\128\000\000\203\255\248\000\000\000\000\000\000\192\195\192\192"

return cmsgpack.pack({}, {1, 2}, {a = 1}, {[2] = 1}), cmsgpack.pack(('x'):rep(32)):sub(1, 3), cmsgpack.pack(('x'):rep(70000)):sub(1, 6)
--> returns "\144\146\001\002\129\161a\001\129\002\001" "\217 x" "\219\000\001\017px"

local t = {}
t[1] = t
return cmsgpack.pack(t)
--> returns "\145\145\145\145\145\145\145\145\145\145\145\145\145\145\145\145\192"

return cmsgpack.pack()
--> raises "p:1: bad argument #0 to 'pack' (MessagePack pack needs input.)"

return cmsgpack.unpack(cmsgpack.pack({a = {1, 2, {b = 'c'}}}, -200, 2 ^ 40, 0.1, false))
--> returns {"a"={1,2,{"b"="c"}}} -200 1099511627776 0.10000000000000001 false

return cmsgpack.unpack('\147\1\192\3\207\255\255\255\255\255\255\255\255')
--> returns {1,3=3} -1

return {cmsgpack.unpack_one('\1\2\3')}, {cmsgpack.unpack_one('\1\2\3', 2)}, {cmsgpack.unpack_limit('\1\2\3', 2)}, {cmsgpack.unpack_limit('\1\2', 0, 1)}, cmsgpack.unpack('')
--> returns {1,1} {-1,3} {2,1,2} {1}

return cmsgpack.unpack('\221\255\255\255\255\1')
--> raises "p:1: Missing bytes in input."

return cmsgpack.unpack('\196\1a')
--> raises "p:1: Bad data format in input."

return cmsgpack.unpack('\129\192\1')
--> raises "table index is nil"

return {pcall(cmsgpack.unpack_one, 'a', 2)}, pcall(cmsgpack.unpack_one, 'a', -1)
--> returns {false,"Start offset 2 greater than input length 1."} false "Invalid request to unpack with offset of -1 and limit of 1."

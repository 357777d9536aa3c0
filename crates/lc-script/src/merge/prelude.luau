-- The globals of a merge function. It gets only what gives the same result on every node.

local cjson, bit = ...
local globals, error, ipairs, next, select, tostring, type = _G, error, ipairs, next, select, tostring, type

local function keep_only(library, names)
    local is_kept = {}
    for _, name in ipairs(names) do is_kept[name] = true end
    for name in next, library do
        if not is_kept[name] then library[name] = nil end
    end
end

-- The functions that are left out are random, or round differently in different C libraries.
keep_only(math, { "abs", "ceil", "floor", "fmod", "huge", "max", "min", "modf", "pi", "sqrt" })
keep_only(table, { "concat", "insert", "remove", "sort", "unpack" })
keep_only(string, {
    "byte", "char", "find", "format", "gmatch", "gsub", "len", "lower", "match", "rep", "reverse", "sub", "upper",
})

-- An address differs from run to run. It would show in a text, and in the order of a table's keys.
local has_address = { table = true, ["function"] = true, userdata = true, thread = true }
local function refuse_address(value)
    if has_address[type(value)] then error("a " .. type(value) .. " cannot be converted to a string", 3) end
end
function globals.tostring(value)
    refuse_address(value)
    return tostring(value)
end
local format = string.format
function string.format(...)
    for at = 2, select("#", ...) do refuse_address((select(at, ...))) end
    return format(...)
end
local function checked_next(values, previous)
    local key, value = next(values, previous)
    if has_address[type(key)] then error("a table with a " .. type(key) .. " as a key cannot be iterated", 2) end
    return key, value
end
globals.next = checked_next
function globals.pairs(values) return checked_next, values, nil end

-- Luau counts a step when Lua code calls a function, but not when one library function calls another.
local sort = table.sort
function table.sort(values, is_before)
    if is_before then return sort(values, function(one, other) return is_before(one, other) end) end
    return sort(values, function(one, other) return one < other end)
end

globals.cjson, globals.bit = cjson, bit
local setmetatable = setmetatable
keep_only(globals, {
    "assert", "bit", "cjson", "error", "ipairs", "math", "next", "pairs", "pcall", "select", "string", "table",
    "tonumber", "tostring", "type", "unpack",
})
setmetatable(globals, {
    __index = function(_, name) error("the global variable '" .. name .. "' does not exist in a merge function", 2) end,
})

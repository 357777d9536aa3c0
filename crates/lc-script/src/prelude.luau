-- The world that scripts see. These parts are Lua, because errors are raised as tables, which only Lua can do.

local natives = ...
local as_text = natives.as_text
local error, pcall, type, rawset, string = error, pcall, type, rawset, string
-- Runs a command for the present script. Its second result stands for the reply OK, whose table Lua builds much faster.
local command

local function reply_of_error(text)
    if type(text) ~= "string" then return { err = "ERR wrong number or type of arguments" } end
    if string.sub(text, 1, 1) == "-" then text = string.sub(text, 2) end
    if not string.find(text, " ", 1, true) then text = "ERR " .. text end
    return { err = text }
end

local redis = table.freeze({
    pcall = function(...)
        local reply, is_ok = command(...)
        if is_ok then return { ok = "OK" } end
        return reply
    end,
    call = function(...)
        local reply, is_ok = command(...)
        if is_ok then return { ok = "OK" } end
        if type(reply) == "table" and reply.err then error(reply, 0) end
        return reply
    end,
    sha1hex = natives.sha1,
    error_reply = reply_of_error,
    status_reply = function(text) return { ok = text } end,
    log = function() end,
    setresp = function(version)
        if version ~= 2 and version ~= 3 then error("RESP version must be 2 or 3.", 2) end
        natives.use_resp3(version == 3)
    end,
    set_repl = function(flags)
        if flags ~= 3 then error("every write is replicated: only redis.REPL_ALL is supported", 2) end
    end,
    REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
    breakpoint = function() return false end,
    debug = function() end,
    replicate_commands = function() return true end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REDIS_VERSION = "7.0.15", REDIS_VERSION_NUM = 0x07000f,
})

-- The capacity of Lua 5.1's stack: some scripts probe for this limit.
local unpack_all = table.unpack
local function unpack(values, from, to)
    from, to = from or 1, to or #values
    if to - from >= 7999 then error("too many results to unpack", 2) end
    return unpack_all(values, from, to)
end
table.unpack = unpack

-- Luau cannot stop a script within these functions, and each can take hours. The first two are no part of Lua 5.1.
table.move, string.split = nil, nil
local sort, foreach, foreachi = table.sort, table.foreach, table.foreachi
local function is_less(one, other) return one < other end
-- The time is checked when Lua code calls a function, but not when one library function calls another.
local function interruptible(callback)
    if type(callback) ~= "function" then return callback end
    return function(one, other) return callback(one, other) end
end
function table.sort(values, order) return sort(values, interruptible(order) or is_less) end
function table.foreach(values, visit) return foreach(values, interruptible(visit)) end
function table.foreachi(values, visit) return foreachi(values, interruptible(visit)) end

-- Names of Lua 5.0 that Redis still has.
math.mod, string.gfind = math.fmod, string.gmatch

-- Luau turns all seeds from 2^31 on, such as a time in milliseconds, into one.
local randomseed = math.randomseed
function math.randomseed(seed)
    return randomseed((tonumber(seed) or error("bad argument #1 to 'randomseed' (number expected)", 2)) % 2147483648)
end

-- As in Redis, pcall gives a command's error as a string. The errors of Rust functions are userdata until they are caught.
local function after_pcall(is_well, ...)
    if is_well then return true, ... end
    local why = ...
    if type(why) == "table" and type(rawget(why, "err")) == "string" then return false, why.err end
    return false, as_text(why)
end
local function string_pcall(...) return after_pcall(pcall(...)) end
local xpcall, resume = xpcall, coroutine.resume
local function string_xpcall(body, handler, ...)
    return xpcall(body, function(why) return handler(as_text(why)) end, ...)
end
local function after_resume(is_well, ...)
    if is_well then return true, ... end
    return false, as_text((...))
end
function coroutine.resume(...) return after_resume(resume(...)) end

local environment
local function loadstring(text) return natives.compile(text, environment) end

local of_script = {
    __index = function(_, name)
        error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
    end,
}
local globals = setmetatable({}, of_script)
for name, value in pairs(_G) do globals[name] = value end
globals._G, globals.unpack, globals.redis, globals.server = globals, unpack, redis, redis
globals.pcall, globals.xpcall, globals.loadstring = string_pcall, string_xpcall, loadstring
table.freeze(globals)
of_script.__metatable = "locked"
-- All scripts share it. They can change only KEYS and ARGV in it, and each run gets its own.
environment = setmetatable({}, {
    __metatable = "locked",
    __index = globals,
    __newindex = function(_, name)
        error("Script attempted to create global variable '" .. tostring(name) .. "'", 2)
    end,
})

local function attempt(script, run_command, keys, arguments)
    command = run_command
    rawset(environment, "KEYS", keys)
    rawset(environment, "ARGV", arguments)
    local is_well, value = pcall(script)
    -- Memory that a script has hung onto these must not count against the next one.
    rawset(environment, "KEYS", false)
    rawset(environment, "ARGV", false)
    return is_well, value
end

return environment, attempt

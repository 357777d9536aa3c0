-- Replaces find, match, gmatch and gsub. They call Luau's functions unless one step of those could be too long to interrupt; see patterns.rs.

-- `work_max` is the largest product of the lengths of text and pattern that Luau may have for one step.
local patterns, work_max = ...
local search, find_plain = patterns.search, patterns.find_plain
local error, select, tonumber, type, concat, insert = error, select, tonumber, type, table.concat, table.insert
local find, match, gmatch, gsub, sub = string.find, string.match, string.gmatch, string.gsub, string.sub

local function is_large(text, pattern)
    return type(text) == "string" and type(pattern) == "string" and #text * #pattern > work_max
end

local function repeats_a_set(pattern)
    return find(pattern, "]*", 1, true) or find(pattern, "]+", 1, true)
end

local function whole(number, default)
    if number == nil then return default end
    return (math.modf(tonumber(number) or error("number expected, got " .. type(number), 3)))
end

-- The offset at which a search begins.
local function offset(text, init)
    init = whole(init, 1)
    return math.max(if init < 0 then #text + init else init - 1, 0)
end

local function without_anchor(pattern)
    if sub(pattern, 1, 1) == "^" then return sub(pattern, 2), true end
    return pattern, false
end

local function search_from(text, pattern, init)
    local items, is_anchored = without_anchor(pattern)
    return search(text, items, offset(text, init), is_anchored)
end

local function positions(start, stop, ...)
    if not start then return nil end
    return start + 1, stop, ...
end

-- The captures of a match, or the whole match if the pattern has none.
local function captures(text, start, stop, ...)
    if not start then return nil end
    if select("#", ...) == 0 then return sub(text, start + 1, stop) end
    return ...
end

function string.find(text, pattern, init, is_plain)
    if is_large(text, pattern) then
        if is_plain or not find(pattern, "[%^$*+?.(%[%%-]") then
            local start = find_plain(text, pattern, offset(text, init))
            return positions(start, start and start + #pattern)
        elseif repeats_a_set(pattern) then
            return positions(search_from(text, pattern, init))
        end
    end
    return find(text, pattern, init, is_plain)
end

function string.match(text, pattern, init)
    if is_large(text, pattern) and repeats_a_set(pattern) then return captures(text, search_from(text, pattern, init)) end
    return match(text, pattern, init)
end

function string.gmatch(text, pattern)
    if not (is_large(text, pattern) and repeats_a_set(pattern)) then return gmatch(text, pattern) end
    local from = 0
    local function advance(start, stop, ...)
        if not start then return end
        from = math.max(stop, start + 1)
        return captures(text, start, stop, ...)
    end
    return function() return advance(search(text, pattern, from, false)) end
end

-- The replacement for one match; nil or false keeps the match.
local function replacement(by, matched, ...)
    if type(by) == "function" then return (by(...)) end
    if type(by) == "table" then return by[(...)] end
    local found = { ... }
    return (gsub(by, "%%(.?)", function(letter)
        if letter == "%" then return letter elseif letter == "0" then return matched end
        local number = tonumber(letter) or error("invalid use of '%' in replacement string", 0)
        return found[number] or error("invalid capture index", 0)
    end))
end

function string.gsub(text, pattern, by, count_max)
    if not (is_large(text, pattern) and repeats_a_set(pattern)) then return gsub(text, pattern, by, count_max) end
    -- Luau checks the arguments.
    gsub("", "x", by, count_max)
    local items, is_anchored = without_anchor(pattern)
    local chunks, pieces, copied, from, count = {}, {}, 0, 0, 0
    local function replace(start, stop, ...)
        if not start then return false end
        local matched = sub(text, start + 1, stop)
        local value = replacement(by, matched, captures(text, start, stop, ...)) or matched
        if type(value) ~= "string" and type(value) ~= "number" then
            error("invalid replacement value (a " .. type(value) .. ")", 0)
        end
        insert(pieces, sub(text, copied + 1, start))
        insert(pieces, value)
        -- Millions of short strings would take many times the memory of the result.
        if #pieces >= 1024 then
            insert(chunks, concat(pieces))
            pieces = {}
        end
        copied, from, count = stop, math.max(stop, start + 1), count + 1
        return not is_anchored
    end
    count_max = whole(count_max, math.huge)
    while count < count_max and replace(search(text, items, from, is_anchored)) do end
    insert(chunks, concat(pieces))
    insert(chunks, sub(text, copied + 1))
    return concat(chunks), count
end

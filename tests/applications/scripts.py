"""A script is one write, wherever it is executed."""

from checks import Checks
from polling import comes
from three_regions import EAST, HOME, WEST, ThreeRegions

# How programs find out how many values a script may pass on at once; Redis takes fewer than 8,000.
TOO_MANY = """
local many = {}
for number = 1, 8000 do many[number] = 0 end
return pcall(function() return unpack(many) end) and 'taken' or 'refused'
"""
TRANSFER = """
local left = tonumber(redis.call('GET', KEYS[1]) or '0') - tonumber(ARGV[1])
if left < 0 then return redis.error_reply('SHORT there are ' .. (left + ARGV[1])) end
redis.call('SET', KEYS[1], left)
return redis.call('INCRBY', KEYS[2], ARGV[1])
"""


def scripts_are_one_write(checks: Checks, world: ThreeRegions) -> None:
    """Money moves from one account to another by a script that another region runs for the client."""
    world.declare("bank")
    world.endpoints[HOME].ask("SET", "bank:a", 100)
    comes(lambda: world.endpoints[WEST].ask("GET", "bank:a") == "100")
    with world.endpoints[WEST].client() as client:
        moved = client.redis.register_script(TRANSFER)
        told = [moved(keys=["bank:a", "bank:b"], args=[30]) for _ in range(3)]
        refused = client.attempt("EVAL", TRANSFER, 2, "bank:a", "bank:b", 30)
    checks.hold(told == [30, 60, 90] and refused.refused_as("SHORT"), f"a script moves money until there is too little: {told}, {refused}")
    held = [comes(lambda endpoints=endpoints: endpoints.ask("MGET", "bank:a", "bank:b") == ["10", "90"]) for endpoints in world.endpoints.values()]
    checks.hold(all(held), "every region has both accounts as the script left them")
    with world.endpoints[EAST].client() as client:
        many = client.attempt("EVAL", TOO_MANY, 0)
        endless = client.attempt("EVAL", "redis.call('SET', KEYS[1], 'x') while true do end", 1, "plain")
        after = client.attempt("GET", "plain")
    checks.hold(many.reply == "refused", f"a script is told that it unpacks too many values: {many}")
    checks.hold("its writes were not applied" in endless.error and after.reply is None, f"a script without an end is stopped and undone: {endless}")

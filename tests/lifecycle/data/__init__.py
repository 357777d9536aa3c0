"""The kinds of data. To add one, subclass `Kind` in a new file, and list it here."""

from .bank import Bank
from .data_types import DataTypes
from .documents import Documents
from .kind import Kind
from .notes import Notes
from .orders import Orders
from .pages import Pages
from .people import People
from .rate_limits import RateLimits
from .routes import Routes
from .stock import Stock
from .tickets import Tickets
from .transfers import Transfers
from .users import Users

KINDS: tuple[Kind, ...] = (
    DataTypes(),
    People(),
    Notes(),
    Orders(),
    Stock(),
    Transfers(),
    Tickets(),
    Users(),
    Routes(),
    Pages(),
    RateLimits(),
    Bank(),
    Documents(),
)

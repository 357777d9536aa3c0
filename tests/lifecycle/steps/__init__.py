"""The steps. To add one, write a function with the decorator `@step` in any module of this folder."""

import importlib
import pkgutil

from .registry import STEPS

for module in pkgutil.iter_modules(__path__):
    importlib.import_module(f"{__name__}.{module.name}")

__all__ = ["STEPS"]

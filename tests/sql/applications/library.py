"""The models of a SQLAlchemy application, and the older schema from which Alembic upgrades to them."""

import enum
from datetime import datetime, timedelta
from decimal import Decimal
from typing import ClassVar
from uuid import UUID

import sqlalchemy as sa
from sqlalchemy.dialects.postgresql import ARRAY, INET, JSONB
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, relationship

NAMES = {"ix": "ix_%(column_0_label)s", "uq": "uq_%(column_0_label)s", "fk": "fk_%(column_0_label)s"}


class Base(DeclarativeBase):
    metadata = sa.MetaData(naming_convention=NAMES)


class Cover(enum.Enum):
    soft = 1
    hard = 2


class Author(Base):
    __tablename__ = "author"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(60), unique=True, comment="In full")
    is_active: Mapped[bool] = mapped_column(server_default=sa.true())
    country: Mapped[str] = mapped_column(sa.CHAR(2), server_default="de", index=True)
    mentor_id: Mapped[int | None] = mapped_column(sa.ForeignKey("author.id", ondelete="SET NULL"))
    books: Mapped[list["Book"]] = relationship(cascade="all, delete", passive_deletes=True, order_by="Book.id")


class Book(Base):
    __tablename__ = "book"
    id: Mapped[int] = mapped_column(sa.BigInteger, sa.Identity(start=100, increment=5), primary_key=True)
    author_id: Mapped[int] = mapped_column(sa.ForeignKey("author.id", ondelete="CASCADE", deferrable=True))
    title: Mapped[str] = mapped_column(sa.Text)
    cover: Mapped[Cover] = mapped_column(server_default="soft")
    price: Mapped[Decimal] = mapped_column(sa.Numeric(7, 2), server_default="9.99")
    tax: Mapped[Decimal] = mapped_column(sa.Computed("price * 0.07", persisted=True))
    words: Mapped[list[str]] = mapped_column(ARRAY(sa.String(20)), server_default="{}")
    details: Mapped[dict | None] = mapped_column(JSONB)
    version: Mapped[int] = mapped_column()
    __mapper_args__: ClassVar = {"version_id_col": version}
    __table_args__ = (
        sa.CheckConstraint("price BETWEEN 0 AND 1000 AND title <> ''", name="plausible"),
        sa.Index("one_title", sa.text("lower(title)"), "author_id", unique=True),
        sa.Index("expensive", sa.text("price DESC NULLS LAST"), postgresql_where="price > 20", postgresql_include=["title"]),
        {"comment": "One edition"},
    )


class Loan(Base):
    __tablename__ = "loan"
    __table_args__ = ({"schema": "desk"},)
    id: Mapped[UUID] = mapped_column(primary_key=True, server_default=sa.func.gen_random_uuid())
    book_id: Mapped[int] = mapped_column(sa.ForeignKey("book.id", ondelete="CASCADE"))
    since: Mapped[datetime] = mapped_column(sa.DateTime(timezone=True), server_default=sa.func.now())
    period: Mapped[timedelta]
    terminal: Mapped[str | None] = mapped_column(INET)
    signature: Mapped[bytes | None]


OLD = sa.MetaData(naming_convention=NAMES)
sa.Table(
    "author",
    OLD,
    sa.Column("id", sa.Integer, primary_key=True),
    sa.Column("name", sa.String(20), index=True),
    sa.Column("is_active", sa.Boolean, server_default=sa.false()),
    sa.Column("rating", sa.Double),
)
sa.Table("note", OLD, sa.Column("author_id", sa.ForeignKey("author.id"), unique=True), sa.Column("body", sa.JSON))

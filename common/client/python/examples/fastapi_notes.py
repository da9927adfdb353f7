"""A REST API in FastAPI with HTTPS on PostgreSQL. It needs a table notes with a generated id and a text.

    pip install fastapi uvicorn 'sqlalchemy[asyncio]' asyncpg
    DATABASE_URL=postgresql+asyncpg://db.example/notes PORT=8443 python fastapi_notes.py
"""

import os

import uvicorn
from fastapi import FastAPI
from pydantic import BaseModel, Field
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

import leasekeeper
import leasekeeper.sqlalchemy

app = FastAPI(title="Notes")
client = leasekeeper.Client()
engine = create_async_engine(os.environ["DATABASE_URL"])
leasekeeper.sqlalchemy.manage(engine, "db", client=client)


class NewNote(BaseModel):
    text: str = Field(min_length=1, max_length=4096, pattern=r"^[^\x00]*$")  # PostgreSQL cannot store NUL.


class Note(BaseModel):
    id: int
    text: str


@app.get("/notes")
async def list_notes() -> list[Note]:
    async with engine.connect() as db:
        rows = await db.execute(text("SELECT id, text FROM notes ORDER BY id DESC LIMIT 50"))
    return [Note(**row) for row in rows.mappings()]


@app.post("/notes", status_code=201)
async def add_note(note: NewNote) -> Note:
    async with engine.begin() as db:
        result = await db.execute(text("INSERT INTO notes (text) VALUES (:text) RETURNING id"), {"text": note.text})
    return Note(id=result.scalar_one(), text=note.text)


if __name__ == "__main__":
    context = client.server_ssl_context("tls")
    uvicorn.run(app, host=os.environ.get("HOST", "127.0.0.1"), port=int(os.environ.get("PORT", "8443")),
                ssl_context_factory=lambda config, default: context)

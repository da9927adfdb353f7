"""A FastAPI application that stores the body of each POST, and responds with its database user. It has no health route."""

from typing import Annotated

from fastapi import Body, FastAPI
from fastapi.responses import PlainTextResponse
from notes import store

app = FastAPI()


@app.post("/", response_class=PlainTextResponse)
def post(body: Annotated[str, Body()]):
    return store(body)

"""The notes page in Flask on MySQL, with the table of app/schema.sql.

    pip install flask gunicorn sqlalchemy pymysql
    DATABASE_URL=mysql+pymysql://db.example/notes gunicorn --workers 4 flask_notes:app
"""

import os

import sqlalchemy
from flask import Flask, abort, redirect, render_template_string, request
from werkzeug import Response

import leasekeeper.sqlalchemy

PAGE = """<!doctype html>
<html lang="en">
<title>Notes</title>
<h1>Notes</h1>
<form method="post">
  <label>New note <input name="text" maxlength="4096" required></label>
  <button>Add</button>
</form>
<ul>{% for note in notes %}<li>{{ note }}</li>{% endfor %}</ul>
<p>Database user: <code>{{ user }}</code></p>
</html>
"""

app = Flask(__name__)
engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"])
leasekeeper.sqlalchemy.manage(engine, "db")


@app.get("/")
def show_notes() -> str:
    with engine.connect() as db:
        notes = db.scalars(sqlalchemy.text("SELECT text FROM notes ORDER BY id DESC LIMIT 50")).all()
        user = db.scalar(sqlalchemy.text("SELECT CURRENT_USER()"))
    return render_template_string(PAGE, notes=notes, user=user)


@app.post("/")
def add_note() -> Response:
    text = request.form.get("text", "")
    if not 1 <= len(text) <= 4096:
        abort(400, "A note must have 1 to 4096 characters.")
    with engine.begin() as db:
        db.execute(sqlalchemy.text("INSERT INTO notes (text) VALUES (:text)"), {"text": text})
    return redirect("/", 303)

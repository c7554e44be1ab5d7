"""Each job prints its session, and waits for seven others. Every fifth job rolls back."""

import os
import sys
import threading

from flask import Flask
from flask_sqlalchemy import SQLAlchemy
from halod import Halod

url, file = sys.argv[1:]
app = Flask("shop")
app.config["SQLALCHEMY_DATABASE_URI"] = f"sqlite:///{file}?timeout=60"
db, together = SQLAlchemy(app), threading.Barrier(8)


class Bill(db.Model):
    id = db.Column(db.Integer, primary_key=True)


def bill(message):
    db.session.add(Bill(id=message["data"]))
    os.write(1, b"%d\n" % id(db.session()))
    together.wait()
    if message["data"] % 5:
        db.session.commit()
    else:
        db.session.rollback()


# as in a command of `flask`
with app.app_context():
    Halod(url).consume("work", bill, match="job:*", concurrency=8, lease=120)

"""Serves the view in the first argument with Django's own sessions. Prints its port and the cookie of each user."""

import json
import sys
from wsgiref.simple_server import WSGIRequestHandler, make_server

from django.conf import settings
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.urls import path

settings.configure(
    SECRET_KEY="the secret of this test",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
    ],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
)
application = get_wsgi_application()
call_command("migrate", verbosity=0)

recipe = {"__name__": "views"}
exec(sys.argv[1], recipe)
urlpatterns = [path("halod-auth", recipe["halod_auth"])]


def log_in(user_id):
    from django.contrib.auth.models import User
    from django.test import Client

    client = Client()
    client.force_login(User.objects.create(pk=user_id, username=user_id))
    return f"sessionid={client.cookies['sessionid'].value}"


WSGIRequestHandler.log_message = lambda *_: None
server = make_server("127.0.0.1", 0, application)
print(json.dumps({"port": server.server_port, "cookies": [log_in(1), log_in(2)]}), flush=True)
server.serve_forever()

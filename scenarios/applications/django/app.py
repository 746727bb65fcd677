"""Notes behind Django's standard login: app.py ADDRESS FOLDER. Each user's password is in PASSWORD.

With SAVE=later, it answers first, and saves a note two seconds afterwards.
"""

import os
import sys
import threading

import django
from django.conf import settings
from django.core.management import call_command
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import path

address, folder = sys.argv[1:]
FORM = '<form method="post">{% csrf_token %}{{ form }}</form>'
settings.configure(
    SECRET_KEY="only for drills",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{folder}/db.sqlite3"}},
    INSTALLED_APPS=[f"django.contrib.{name}" for name in ["auth", "contenttypes", "sessions"]],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "OPTIONS": {"loaders": [("django.template.loaders.locmem.Loader", {"registration/login.html": FORM})]},
        }
    ],
    # The default takes a third of a second for each login.
    PASSWORD_HASHERS=["django.contrib.auth.hashers.MD5PasswordHasher"],
)
django.setup()

from django.contrib.auth.decorators import login_required  # noqa: E402
from django.contrib.auth.models import User  # noqa: E402
from django.contrib.auth.views import LoginView  # noqa: E402
from django.db import connection  # noqa: E402


def save(key: int, text: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute("insert into notes values (%s, %s)", [key, text])


def notes(request: HttpRequest, key: int) -> HttpResponse:
    if request.method == "POST":
        if os.environ.get("SAVE") == "later":
            threading.Timer(2, save, [key, request.POST["text"]]).start()
        else:
            save(key, request.POST["text"])
        return JsonResponse({"saved": True})
    with connection.cursor() as cursor:
        cursor.execute("select text from notes where key = %s", [key])
        return JsonResponse({"notes": [text for (text,) in cursor.fetchall()]})


urlpatterns = [path("accounts/login/", LoginView.as_view()), path("notes/<int:key>/", login_required(notes))]

call_command("migrate", verbosity=0)
connection.cursor().execute("create table if not exists notes (key integer, text text)")
if not User.objects.exists():
    User.objects.create_user("drill", password=os.environ["PASSWORD"])
call_command("runserver", address, use_reloader=False, skip_checks=True)

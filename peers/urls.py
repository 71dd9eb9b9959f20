"""The API's routes for the app `peers`. A request's path may also end with a slash."""

from django.urls import URLPattern, path

from peers.views import peers

urlpatterns: list[URLPattern] = [
    path("card", peers.OwnCardView.as_view()),
    path("peers", peers.Peers.as_view()),
    path("peers/<str:name>", peers.PeerView.as_view()),
    path("peers/<str:name>/suspend", peers.Suspend.as_view()),
    path("peers/<str:name>/resume", peers.Resume.as_view()),
]

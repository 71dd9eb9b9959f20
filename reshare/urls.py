"""Routes of `reshare`. A trailing slash in the request's path is removed before the routes are matched."""

from django.urls import path

from keys.urls import SCHEMES
from reshare import move_views, restoring_views, views
from reshare.ledger import views as ledger


def _routes(scheme: str) -> list[object]:
    return [
        path(f"{scheme}/reshare/existing-party", views.ExistingPartyView.as_view(scheme=scheme)),
        path(f"{scheme}/reshare/new-party", views.NewPartyView.as_view(scheme=scheme)),
        path(f"{scheme}/reshare/departing-party", views.DepartingPartyView.as_view(scheme=scheme)),
        path(f"{scheme}/delete-key-share/<str:key_id>", views.Delete.as_view(scheme=scheme)),
        path(f"{scheme}/backup/import-key-share", restoring_views.BackupImport.as_view(scheme=scheme)),
    ]


urlpatterns = [
    *(route for scheme in SCHEMES for route in _routes(scheme.value)),
    path("keys/<str:key_id>/agree", restoring_views.AgreeToShare.as_view()),
    path("keys/<str:key_id>/approve-reshare", views.ApproveReshare.as_view()),
    path("keys/<str:key_id>/ledger", ledger.KeyLedgerView.as_view()),
    path("keys/<str:key_id>/ledger/receipts", ledger.KeyReceiptsFile.as_view()),
    path("ledger", ledger.Ledger.as_view()),
    path("ledger/drills", ledger.Drills.as_view()),
    path("ledger/found", ledger.HolderFound.as_view()),
    path("ledger/lost", ledger.HolderLost.as_view()),
    path("ledger/receipts", ledger.ReceiptsFile.as_view()),
    path("ledger/refused", ledger.HolderRefused.as_view()),
    path("ledger/stolen", ledger.HolderStolen.as_view()),
    path("ledger/uncopied", ledger.Uncopied.as_view()),
    path("ledger/<str:holding_id>/destroyed", ledger.Destroyed.as_view()),
    path("ledger/<str:holding_id>/lost", ledger.Lost.as_view()),
    path("ledger/<str:holding_id>/refused", ledger.Refused.as_view()),
    path("ledger/<str:holding_id>/stolen", ledger.Stolen.as_view()),
    path("party-list", move_views.PartyList.as_view()),
    path("moves/<str:move_id>", move_views.MoveView.as_view()),
    path("moves/<str:move_id>/approve", move_views.ApproveMove.as_view()),
    path("moves/<str:move_id>/pause", move_views.PauseMove.as_view()),
    path("report", move_views.ReportView.as_view()),
    path("reshares", views.Reshares.as_view()),
    path("reshares/<str:name>", views.ReshareView.as_view()),
    path("reshares/<str:name>/confirm-deletion", views.ConfirmDeletion.as_view()),
    path("reshares/<str:name>/abort", views.AbortView.as_view()),
    *(
        path(f"reshares/<str:name>/{name}", views.Decide.as_view(decision=name))
        for name in ("supersede", "carry", "agree", "discard")
    ),
    path("reshares/<str:name>/waive", views.WaiveView.as_view()),
    path("reshares/<str:name>/override", views.OverrideView.as_view()),
    path("reshares/<str:name>/receipts", views.Receipts.as_view()),
]

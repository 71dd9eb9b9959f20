"""The API's routes for the app `peers`. A request's path may also end with a slash."""

from django.urls import URLPattern, path

from keys.urls import SCHEMES
from peers.views import approvals, kits, operations, peers, plans, renewal, signing

urlpatterns: list[URLPattern] = [
    # Django tries the routes in order, so the most frequent calls come first.
    path("ecdsa/sign", signing.EcdsaSign.as_view()),
    path("ed25519/sign", signing.Ed25519Sign.as_view()),
    path("bip340/sign", signing.Bip340Sign.as_view()),
    path("ecdsa/batch-sign", signing.EcdsaBatchSign.as_view()),
    path("ed25519/batch-sign", signing.Ed25519BatchSign.as_view()),
    path("bip340/batch-sign", signing.Bip340BatchSign.as_view()),
    path("operations", operations.Operations.as_view()),
    path("operations/<str:operation_id>", operations.OperationView.as_view()),
    path("operations/<str:operation_id>/cancel", operations.CancelOperation.as_view()),
    path("card", peers.OwnCardView.as_view()),
    path("renewal", renewal.RenewalView.as_view()),
    path("renewal/switch", renewal.Switch.as_view()),
    path("renewal/continue", renewal.Continue.as_view()),
    path("peers", peers.Peers.as_view()),
    path("peers/<str:name>", peers.PeerView.as_view()),
    path("peers/<str:name>/suspend", peers.Suspend.as_view()),
    path("peers/<str:name>/limit", peers.Limit.as_view()),
    path("peers/<str:name>/relay-revoked", peers.RelayRevoked.as_view()),
    path("peers/<str:name>/resume", peers.Resume.as_view()),
    *(path(f"{scheme.value}/keygen", plans.Keygen.as_view(scheme=scheme.value)) for scheme in SCHEMES),
    *(path(f"{scheme.value}/refresh", plans.Refresh.as_view(scheme=scheme.value)) for scheme in SCHEMES),
    *(path(f"{scheme.value}/reshare", plans.NewQuorum.as_view(scheme=scheme.value)) for scheme in SCHEMES),
    path("moves", plans.Moves.as_view()),
    path("moves/<str:move_id>/continue", plans.ContinueMove.as_view()),
    path("custodian-challenges", kits.Challenges.as_view()),
    path("custodians", kits.Custodians.as_view()),
    path("custodians/<str:name>", kits.CustodianView.as_view()),
    path("kits", kits.Kits.as_view()),
    path("kit-files", kits.KitFiles.as_view()),
    path("kit-files/download", kits.KitDownload.as_view()),
    path("decisions/<str:decision_id>/approve", approvals.Approve.as_view()),
    path("standing-approvals", approvals.StandingApprovals.as_view()),
    path("standing-approvals/<str:standing_approval_id>", approvals.StandingApprovalView.as_view()),
]

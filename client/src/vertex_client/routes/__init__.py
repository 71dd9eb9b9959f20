"""API routes grouped by topic, shared by the blocking and asynchronous clients."""

from vertex_client.routes.addresses import AddressRoutes
from vertex_client.routes.admin import AdminRoutes
from vertex_client.routes.custodians import CustodianRoutes
from vertex_client.routes.keys import KeyRoutes
from vertex_client.routes.ledger import LedgerRoutes
from vertex_client.routes.moving import MovingRoutes
from vertex_client.routes.payments import PaymentRoutes
from vertex_client.routes.peers import PeerRoutes
from vertex_client.routes.plans import PlanRoutes
from vertex_client.routes.policies import PolicyRoutes
from vertex_client.routes.renewal import RenewalRoutes
from vertex_client.routes.reshares import ReshareRoutes
from vertex_client.routes.signing import SigningRoutes
from vertex_client.routes.webhooks import WebhookRoutes


class Routes(
    KeyRoutes,
    SigningRoutes,
    ReshareRoutes,
    MovingRoutes,
    AdminRoutes,
    PeerRoutes,
    RenewalRoutes,
    PlanRoutes,
    CustodianRoutes,
    PolicyRoutes,
    WebhookRoutes,
    AddressRoutes,
    LedgerRoutes,
    PaymentRoutes,
):
    """All routes of a vertex, as methods."""

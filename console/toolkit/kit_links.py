"""The links with which operators download recovery kits."""

from collections.abc import Iterable

from django.urls import reverse

from peers.kits.files import stored_kits


def download_urls(kit_ids: Iterable[str]) -> dict[str, str]:
    """Return the address of each of these kits whose file this vertex has. It needs the permission `PROPOSE`."""
    stored = stored_kits().filter(id__in=list(kit_ids)).values_list("id", flat=True)
    return {each: reverse("admin:kit_download", args=[each]) for each in stored}

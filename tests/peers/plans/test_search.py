"""The search for the quorum changes that a company takes part in."""

from console.toolkit.lists import search_terms


def test_company_finds_more_quorum_changes_than_the_limit_for_keys(scene, monkeypatch):
    monkeypatch.setattr(search_terms, "MOST_KEYS", 2)
    contents = [scene.content("move", "abc", "abd") for _ in range(3)]
    for content in contents:
        scene.deliver("b", scene.question(content))
    monkeypatch.setattr(search_terms.Term, "_matching_keys", [])
    assert set(search_terms.Term("d").requests) == {str(content.id) for content in contents}

"""Every setting of vertex and relay, and the spellings of each kind of setting with their meanings."""

import certifi

import relay.settings
from server.settings.environment import Environment
from vertex import variables
from vertex.rates import Rate

SETTINGS = variables.SETTINGS | relay.settings.SETTINGS
NO = object()  # the meaning of a spelling that must be refused
KEY, LONG = "0a" * 32, "s3cr3t-" * 5


def each(texts, meant):
    return dict.fromkeys(texts, meant)


_NO_NUMBERS = each(
    ("-1", "nan", "inf", "1e3", "86,400", "1,5", "1.000", "86.400", "1 000", "0x10", "٣", "many", "9" * 5_000), NO
)
_TIMES = _NO_NUMBERS | {"90": 90, "+90": 90, "3_600": 3_600, "60.0": 60, "90s": 90, "2min": 120, "2 Minutes": 120}
_TIMES |= {"24h": 86_400, "1.5h": 5_400, "7d": 604_800, "1w": 604_800, "2000ms": 2}
_TIMES |= each(("0", "0s", "1M", "1y", "1h30m", "1:30", "99999d", "2 MB"), NO)
_NO_URLS = each(
    ("a.example", "ftp://a.example", "https://", "https:/a.example", "https://a.example:99999", "https://a b"), NO
) | each(("https://[::1", "https://a.example?x", "https://a.example#x", "https://a.example'"), NO)
_NO_HOSTS = each(("https://a.example", "a.example/x", "*.example", "a.example;b.example", "a:0", "[a]"), NO)
_NODES = {1: "https://a/k", 10: "https://b"}
_DATABASE = {
    "NAME": "v",
    "USER": "u",
    "PASSWORD": "p",
    "HOST": "h",
    "PORT": "",
    "ENGINE": "django.db.backends.postgresql",
}

SPELLINGS = {
    "switch": each(("1", "true", "True", "YES", "on", "y"), True)
    | each(("0", "false", "FALSE", "no", "Off", "n"), False)
    | each(("enabled", "required", "tru", "2", "-1", "1.0", "'1", "o", "not off"), NO),
    "Whole": _NO_NUMBERS | {"12": 12, "012": 12, "+12": 12, "1_2": 12, "12.5": NO, "12k": NO, "10000000000": NO},
    "Size": _NO_NUMBERS
    | {"2097152": 2 << 20, "2MiB": 2 << 20, "2 MiB": 2 << 20, "2MB": 2_000_000, "1.5kib": 1_536, "1 GiB": 1 << 30}
    | each(("0", "2M", "2k", "2000.5", "2min", "9999GiB"), NO),
    "Duration": _TIMES | {"0.5": 0.5, ".5": 0.5, "0.500": 0.5, "500ms": 0.5, "1.5": 1.5},
    "peer_timeout": _NO_NUMBERS | {"3": 3, "10s": 10, "500ms": 0.5} | each(("0", "11", "1min", "10001ms"), NO),
    "Seconds": _TIMES | each(("0.5", "500ms", "1.5"), NO),
    "rate": each(("100/min", "100/minute", "100/m", "100 / Min", "100 per minute"), Rate(100, 60))
    | {"5/s": Rate(5, 1), "5/h": Rate(5, 3_600), "5/day": Rate(5, 86_400), "off": None}
    | each(("0", "100", "0/min", "-1/s", "1,000/min", "1.5/s", "1/M", "1/month", "1/ms", "1/", "no"), NO),
    "Choice": each(("on", "1", "yes", "encrypt", "hsm", "verbose"), NO),  # `spellings` adds the words
    "hex_key": each((KEY, KEY.upper(), f"0x{KEY}", " ".join(["0a"] * 32)), KEY)
    | each(("abc", KEY[2:], f"{KEY}0a", f"{KEY[1:]}g"), NO),
    "one_line": {text: text for text in ("Acme Corp", "Société", "pa$$word", "it's", "a#b", "a,b=c", "0123")},
    "Secret": {text: text for text in (LONG, f"${LONG}", f"{LONG}'", f"{LONG}#=,")} | {"x" * 31: NO},
    "Secrets": each((f"{LONG},{KEY}", f"{LONG} , {KEY},", f"{LONG}\n\n{KEY}", f"'{LONG}','{KEY}'"), [LONG, KEY])
    | each(
        (",", f"{LONG},short", f"{LONG} {KEY}", f"{LONG};{KEY}", f"# the key of alpha\n{KEY}", f"#{LONG}\n{KEY}"), NO
    ),
    "path": {"/srv/a b": "/srv/a b", "keystore": "keystore", "~/keystore": NO, "-----BEGIN CERTIFICATE-----": NO},
    "key_command": {text: text for text in ("sops decrypt /a", "print-key 'a b' --all")}
    | each((KEY, f"echo {KEY}", "a | b", 'a "b'), NO)
    | each((f'sh -c "echo {KEY}"', f"a --key={KEY.upper()}", f"VERTEX_MASTER_KEY={KEY}", KEY[:-1], f"{KEY},"), NO),
    "certificate_file": {"/dev/null": "/dev/null", "/nonexistent": NO, "/": NO, __file__: NO},
    "authority_file": {certifi.where(): certifi.where()} | each(("/dev/null", "/nonexistent", "/", __file__), NO),
    "http_url": _NO_URLS
    | {text: text for text in ("https://a.example", "http://[::1]:8900/", "https://a.example/realms/A")}
    | {"HTTPS://a.example": "https://a.example"},
    "public_url": _NO_URLS
    | each(("https://a.example", "https://A.Example/", "https://a.example:443"), "https://a.example"),
    "hosts": _NO_HOSTS
    | each(("a.example,b:8443", "A.example, b:8443,", "a.example b:8443", "a.example\nb:8443"), ["a.example", "b:8443"])
    | {"[::1]:8443": ["[::1]:8443"], "::1": ["::1"], "*": NO},
    "host_patterns": _NO_HOSTS
    | each(("a.example,.b", "A.example:8443, .b", "'a.example','.b'"), ["a.example", ".b"])
    | {"*": ["*"], "::1,[::1]:80": ["[::1]", "[::1]"]},
    "keys_by_host": each(("a:1=k==,b=l", "a:1 = k==, b=l,", "a:1=k==\nb=l"), {"a:1": "k==", "b": "l"})
    | each(("a", "a=", "=k", "https://a=k", "a=k,a=l", "a=k b=l", "a=k;b=l"), NO),
    "nodes_by_chain": each(
        ("1=https://a/k,10=https://b", "1 = https://a/k, 10=https://b,", "0x1=HTTPS://a/k 0xA=https://b"), _NODES
    )
    | each(("1=https://a/k\n10=https://b", "1='https://a/k', 10='https://b', 1=https://a/k"), _NODES)
    | {f"1={url}": {1: url} for url in ("https://u:p%2F@a:8443/v3?key=k==&b=2", "http://[::1]:8545")}
    | {f"1={url}": NO for url in ("", "a/s3cr3t", "wss://a/s3cr3t", "https://u:1/s3cr3t@a", "https://a/s3cr3t#b")}
    | {f"1=https://a/{rest}": NO for rest in ("<s3cr3t>", "s3cr3t,https://b", "k;2=https://b", "k,1=https://b", "k l")}
    | {f"{chain}https://a/s3cr3t": NO for chain in ("", "=", "0=", "0x0=", "010=", "base=", "1:", f"{2**63}=")},
    "secret_url": {url: url for url in ("https://u:p%2F@a:8088/raw?channel=1&sourcetype=_json", "http://[::1]:8080")}
    | each(("a/s3cr3t", "tcp://a:514", "https://u:1/s3cr3t@a", "https://a/s3cr3t#b", "https://a/<s3cr3t>"), NO),
    "mail_url": {url: url for url in ("smtp://u:p%2F@a:25?from=v@a.test", "smtps://v%40a.test:p@a")}
    | each(("a:587", "smtp://u:s3cr3t@a", "smtp://u:s3cr3t@a?from=v@a.test&tls=off"), NO),
    "http_headers": each(("Authorization: Splunk k=", "authorization:Splunk k="), {"authorization": "Splunk k="})
    | {"X-Key: a:b\r\n\r\nContent-Type: application/json": {"x-key": "a:b", "content-type": "application/json"}}
    | each(("s3cr3t", "Bearer s3cr3t", "Bearer s3cr3t:1", "X-Key=s3cr3t", "X-Key:", ": s3cr3t", "X-Key: s3cr3té"), NO)
    | each(("X-Key: s3cr3t\nx-key: b", "X-Key: a\ns3cr3t", "Content-Length: 1", "Host: a"), NO),
    "fee": each(("0.05", ".05", "0.050", "0.05 ETH", "0.05ether", "50000000 gwei", f"{5 * 10**16} wei"), 5 * 10**16)
    | {"12": 12 * 10**18, "1.2340": 1234 * 10**15}
    | each(("0", "-1", "0,05", "1.000", "1,000", "5e16", "0x10", "5%", "5 USD", "0.5 wei", "off", str(5 * 10**16)), NO),
    "group_pairs": each(("Key Team=approver,b=none", "Key Team = Approver, b=none"), ["Key Team=approver", "b=none"])
    | each(("a", "a:approver", "a=approvers", "=approver", "a=viewer,a=approver", "a=emergency"), NO),
    "items": each(("VERTEX_NAME,VERTEX_KEYSTORE", "VERTEX_NAME VERTEX_KEYSTORE"), ["VERTEX_NAME", "VERTEX_KEYSTORE"]),
    "redis_url": {
        text: text for text in ("redis://h", "rediss://u:p%2F@h:1/2", "unix:///r.sock?db=2", "redis://h?db=1")
    }
    | {"redis+socket:///r.sock?virtual_host=2": "unix:///r.sock?db=2"}
    | {"rediss://h?ssl_cert_reqs=CERT_REQUIRED": "rediss://h?ssl_cert_reqs=required"}
    | each(("h:6379", "http://h", "sentinel://h", "redis://h/one", "redis://h:x", "unix://r.sock"), NO)
    | each(("redis://:a/b@h", "redis://:1#b@h", "redis://h/1?db=2", "redis://h?ssl_cert_reqs=required"), NO)
    | each(("rediss://h?ssl_cert_reqs=requird", "rediss://h?ssl_cert_reqs=", "redis://h?ssl=true"), NO),
    "database": each(("postgresql://u:p@h/v", "postgres://u:p@h/v"), _DATABASE)
    | {"postgresql://u:%2F$@%2Frun:5/v": _DATABASE | {"PASSWORD": "/$", "HOST": "/run", "PORT": 5}}
    | {"postgresql://u:p@h/v?sslmode=verify-full": _DATABASE | {"OPTIONS": {"sslmode": "verify-full"}}}
    | each(("h/v", "mysql://u:p@h/v", "postgresql://u:p@h", "postgresql://h:x/v", "postgresql://u:1/b@h/v"), NO)
    | each(("postgresql://h/v?ssl=true", "postgresql://h/v?sslmode=", "postgresql://h/v?sslmode=full"), NO)
    | each(("postgresql://h/v&sslmode=require", "postgresql://h/v?sslmode=disable&sslmode=require"), NO),
}
# Spellings that no setting accepts.
NEVER = ("${VERTEX_A_VARIABLE_THAT_NOTHING_REPLACED}", "1\u200b", "1\x1b[0m", "\udcff", "a\0")


def kind_of(name):
    kind = SETTINGS[name].kind
    return getattr(kind, "__name__", type(kind).__name__)


def spellings(name):
    """Return the spellings of a setting with their meanings. A new kind of setting needs a row in SPELLINGS."""
    words = getattr(SETTINGS[name].kind, "words", ())
    return SPELLINGS[kind_of(name)] | {text: word for word in words for text in (word.lower(), word.upper())}


def meaning(name, variables):
    """Return a setting's value, or NO. The message of a refusal must name the variable, and repeat no secret."""
    env = Environment({name: SETTINGS[name]}, variables)
    if not env.problems:
        return env(name)
    assert name in env.report()
    assert "s3cr3t" not in env.report()
    assert KEY[2:-2] not in env.report()
    return NO

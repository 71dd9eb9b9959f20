# Targets create the virtual environment that they need, with the first supported Python. PYTHON=… names another.
# An unsupported Python only downloads conda-forge's build. uv installs its Pythons into ~/.local/bin.
PYTHON ?= $(shell for each in python3 python3.13 python3.12 python3.11 ~/.local/bin/python3.13; do \
	{ "$$each" -I vertex/supported.py && "$$each" -I -c "import ensurepip"; } >/dev/null 2>&1 && echo "$$each" && exit; \
	done; command -v python3 || command -v python3.14 || echo python3)
PARTIES ?= 5
MINUTES ?= 30
EXAMPLES ?= 30
SEED ?= 1
READERS ?= ethereum bitcoin solana kit
VENV := .venv
PY := $(VENV)/bin/python
INSTALLED := $(VENV)/.installed
# The client is a separate package, which is used without installing it.
export PYTHONPATH := $(CURDIR)/client/src
# Most installed modules are never imported, so each is compiled at its first use.
unexport PYTHONDONTWRITEBYTECODE

# Settings for commands that need no servers. The database doesn't exist, and the key protects nothing.
WITHOUT_SERVERS := DATABASE_URL=postgresql://lint@%2Fnonexistent/lint REDIS_URL=redis://localhost \
	VERTEX_SECRET_KEY=this-key-only-lets-the-settings-load VERTEX_DB_POOL=0

.PHONY: install demo test check test-and-check check-long release-check image image-test drill model cluster bench coverage mutants faults soak fuzz load \
	fuzz-readers screenshots upgrade-test package-test surface wheel lint schema format lock lock-servers lock-ethereum lock-chains clean

PRINT_PYTHON = python="$(PYTHON)"; "$$python" -I -c "" 2>/dev/null \
	|| { echo "'$$python' is not an installed Python 3. Debian: apt-get install python3-venv" >&2; exit 1; }; \
	PYTHONPATH=. "$$python" -m cluster.bootstrap
# venv would keep the links to a former Python.
NEW_VENV = python=$$($(PRINT_PYTHON)) && rm -f $@ $(@D)/bin/python* && echo "$$python -m venv $(@D)" && "$$python" -m venv $(@D)
# A prerequisite that renews an environment whose Python was deleted, or replaced with another version.
if_broken = $(shell $(1)/bin/python -I -c "import pip" 2>/dev/null || echo broken)
.PHONY: broken python

install: $(INSTALLED)

# Prints the path of a supported Python, after a download if necessary.
python:
	@$(PRINT_PYTHON)

$(INSTALLED): requirements/dev.lock $(call if_broken,$(VENV))
	@$(NEW_VENV)
	$(PY) -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r requirements/dev.lock
	@touch $@

# A quorum change on four real vertices. ARGS=--all adds further steps, and ARGS=--keep leaves the consoles open.
demo: $(INSTALLED)
	@exec $(PY) -m cluster.demo $(ARGS)

# The tests for each commit. They need only Python's packages and the two servers.
test: $(INSTALLED)
	@exec $(PY) -m tests.stages test

# The slower tests, and a real run of each part.
check: $(INSTALLED)
	@exec $(PY) -m tests.stages check

# Both, as CI runs them. Each stage starts only once, and no core waits for the last stage of `make test`.
test-and-check: $(INSTALLED)
	@exec $(PY) -m tests.stages test check

# The tests that are too slow for CI.
check-long: $(INSTALLED)
	@exec $(PY) -m tests.stages long

# All stages, the advisories, the upgrades and the package test. A further run does only what has not passed.
release-check: $(INSTALLED)
	@exec $(PY) -m tests.stages.release $(ARGS)

# Fills real vertices of a release, upgrades them and uses everything. Without FROM=<commit>, it tests all releases.
# It needs the repository's history.
upgrade-test: $(INSTALLED)
	@exec $(PY) -m tests.upgrade $(FROM)

# Installs the wheel and the git URL into new environments, and runs `vertex demo` and `vertex init` there.
package-test: $(INSTALLED)
	@exec $(PY) -m tests.package

# Adds new routes, names, flags and settings to the list of the public surface.
surface: $(INSTALLED)
	$(PY) -m tests.surface

# Builds the wheels of Vertex and of the client in dist/.
wheel: $(INSTALLED)
	$(PY) -m hatchling build --target wheel
	cd client && ../$(PY) -m hatchling build --target wheel --directory ../dist

# The model search of the commit rule, with sizes too slow for `make check`. WORDS="2-of-3 liar" selects some.
model: $(INSTALLED)
	$(PY) -m tests.reshare.model $(WORDS)

# Vertices and a relay until Ctrl-C. .cluster/cluster.json describes them, and their logs stay in .cluster/.
cluster: $(INSTALLED)
	@exec $(PY) -m cluster --parties $(PARTIES)

# The pictures in docs/pictures/, from real vertices. It needs Chromium.
screenshots: $(INSTALLED)
	@exec $(PY) -m tests.browser.screenshots

# The figures of docs/reference/performance.md, as JSON lines.
bench: $(INSTALLED)
	@$(PY) -m cluster.bench
	@$(PY) -m tests.bench.nonces
	@$(PY) -m tests.bench.kit_files
	@$(PY) -m tests.bench.against_release
	@exec $(PY) -m tests.bench.attacked

# Coverage of mpc/ by its own tests. Fails below the limit in pyproject.toml.
coverage: $(INSTALLED)
	$(PY) -m coverage run -m pytest -q tests/mpc
	$(PY) -m coverage report

# Mutation tests of the checks in mpc/, which take up to an hour. MODULES="mpc.sign mpc.mul" selects some.
mutants: $(INSTALLED)
	@exec $(PY) -m tests.mutants $(MODULES)

# Random faults in a running cluster. Example of options: FAULTS="--minutes 10 --only relay --seed 1".
faults: $(INSTALLED)
	@exec $(PY) -m tests.faults $(FAULTS)

# Random operations under random faults.
soak: $(INSTALLED)
	@exec $(PY) -m tests.faults.soak --minutes $(MINUTES)

# Random API requests (schemathesis). SEED=n generates other ones.
fuzz: $(INSTALLED)
	VERTEX_FUZZ_EXAMPLES=$(EXAMPLES) VERTEX_FUZZ_SEED=$(SEED) $(PY) -m pytest -q --timeout=3600 tests/fuzz

# Fuzzes each of READERS for MINUTES, guided by coverage. Atheris is not in the lock, because few platforms have its wheels.
fuzz-readers: $(INSTALLED)
	test -d $(VENV)/atheris || $(PY) -m pip install --quiet --only-binary :all: --target $(VENV)/atheris atheris==3.0.0
	for reader in $(READERS); do PYTHONPATH=$(VENV)/atheris $(PY) -m tests.transactions.fuzz $(VENV)/corpus \
		--reader $$reader --minutes $(MINUTES) --seed $(SEED) || exit; done

# Measures progress while a thousand calls wait.
load: $(INSTALLED)
	@exec $(PY) -m tests.faults.load

# Docker if it runs, else Podman.
ENGINE = $(firstword $(foreach each,docker podman,$(shell $(each) info >/dev/null 2>&1 && echo $(each))))
VERSION = $(shell sed -n 's/^VERSION = "\(.*\)"/\1/p' vertex/version.py)

image:
	@test -n "$(ENGINE)" || { echo "neither Docker nor Podman is running: install or start one" >&2; exit 1; }
	$(ENGINE) build --network host --tag vertex:$(VERSION) --tag vertex --build-arg VERSION=$(VERSION) \
		--build-arg REVISION="$$(git describe --always --dirty)" .

# Four vertices and a relay from the image, behind TLS.
image-test: $(INSTALLED)
	@exec $(PY) -m tests.stages image

# Three of them with restarts, restored backups and rotated keys. Without containers: failovers and a silent Redis.
drill: $(INSTALLED)
	@exec $(PY) -m tests.stages drill

lint: $(INSTALLED)
	$(PY) -m ruff check .
	$(PY) -m ruff format --check .
	$(WITHOUT_SERVERS) $(PY) -m mypy
	$(VENV)/bin/lint-imports
	$(PY) -m tests.house.docstrings
	$(PY) -m tests.house.sql
	$(WITHOUT_SERVERS) $(PY) -W ignore::RuntimeWarning manage.py makemigrations --check --dry-run

# Writes docs/openapi.json. A test fails if it differs from the document that a vertex serves.
schema: $(INSTALLED)
	$(WITHOUT_SERVERS) $(PY) -W ignore::RuntimeWarning manage.py spectacular \
		--validate --fail-on-warn --format openapi-json --file docs/openapi.json

# Writes the manual's tables of settings, errors, metrics and alerts. A test fails if they differ from the code.
.PHONY: reference
reference: $(INSTALLED)
	$(PY) -m tests.house.reference

# The manual as a site with search, in build/docs/html. A dead link or anchor fails it. It needs npm.
DOCS_VENV ?= build/docs-venv
.PHONY: docs
docs: $(DOCS_VENV)/.installed
	rm -rf build/docs
	$(DOCS_VENV)/bin/python docs/site/pages.py build/docs/pages
	$(DOCS_VENV)/bin/python -m sphinx --quiet --fail-on-warning --conf-dir docs/site \
		--doctree-dir build/docs/doctrees build/docs/pages build/docs/html
	@echo "Open build/docs/html/index.html"

$(DOCS_VENV)/.installed: requirements/docs.lock requirements/mermaid/package-lock.json $(call if_broken,$(DOCS_VENV))
	@command -v npm >/dev/null || { echo "npm is missing, which installs Mermaid. Debian: apt-get install npm" >&2; exit 1; }
	@$(NEW_VENV)
	$(DOCS_VENV)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r $<
	cp -R requirements/mermaid/. $(DOCS_VENV)
	cd $(DOCS_VENV) && npm ci --ignore-scripts --loglevel=error
	@touch $@

# Asks pypi.org for security advisories about the packages of the image. It fails if it can't get an answer.
AUDIT_VENV ?= build/audit-venv
.PHONY: advisories
advisories: $(INSTALLED) $(AUDIT_VENV)/.installed
	@exec $(PY) -m tests.stages.advisories $(AUDIT_VENV)/bin/pip-audit

$(AUDIT_VENV)/.installed: requirements/advisories.lock $(call if_broken,$(AUDIT_VENV))
	@$(NEW_VENV)
	$(AUDIT_VENV)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r $<
	@touch $@

format: $(INSTALLED)
	$(PY) -m ruff check --fix .
	$(PY) -m ruff format .

# Upgrades all locked packages to the newest versions that the .txt files allow. It needs uv and npm.
# ARGS="--upgrade-package NAME" upgrades only that package. The tests get the same versions as the image.
COMPILE = uv pip compile $(or $(ARGS),--upgrade) --quiet --universal --python-version 3.11 --generate-hashes --no-header --no-annotate
lock:
	$(COMPILE) requirements.txt --output-file requirements.lock
	$(COMPILE) requirements/dev.txt --constraint requirements.lock --output-file requirements/dev.lock
	$(COMPILE) requirements/docs.txt --output-file requirements/docs.lock
	$(COMPILE) requirements/sbom.txt --output-file requirements/sbom.lock
	$(COMPILE) requirements/advisories.txt --output-file requirements/advisories.lock
	$(subst 3.11,3.9,$(COMPILE)) requirements/bootstrap.txt --output-file requirements/bootstrap.lock
	cd requirements/mermaid && npm $(if $(ARGS),install,update) --package-lock-only

# Updates the locks of PostgreSQL, Valkey, Python, Vault, Helm and Kubernetes for this platform.
lock-servers: $(INSTALLED)
	$(PY) -m cluster.conda lock servers
	$(PY) -m cluster.conda lock python
	$(PY) -m cluster.conda lock vault
	$(PY) -m tests.deploy.charts.programs lock

# Updates the locks of the programs that tests/ethereum/ runs. It needs uv.
lock-ethereum: $(INSTALLED)
	$(PY) -m tests.ethereum.programs lock

# Updates the lock of the programs that tests/chains/ runs. It needs uv.
lock-chains: $(INSTALLED)
	$(PY) -m tests.chains.programs lock

clean:
	rm -rf $(VENV) build dist .cluster staticfiles .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis .coverage
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

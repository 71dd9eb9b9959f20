# Targets create the virtual environment that they need, with the first supported Python. PYTHON=… names another.
# An unsupported Python only downloads conda-forge's build. uv installs its Pythons into ~/.local/bin.
PYTHON ?= $(shell for each in python3 python3.13 python3.12 python3.11 ~/.local/bin/python3.13; do \
	{ "$$each" -I vertex/supported.py && "$$each" -I -c "import ensurepip"; } >/dev/null 2>&1 && echo "$$each" && exit; \
	done; command -v python3 || command -v python3.14 || echo python3)
PARTIES ?= 5
MINUTES ?= 30
EXAMPLES ?= 30
SEED ?= 1
LAST_RELEASE := 0ade1e86
READERS ?= ethereum bitcoin solana kit
VENV := .venv
PY := $(VENV)/bin/python
PYTEST = $(PY) -m pytest -q -n auto $(ARGS)
SUITES ?= $(shell $(PY) -m tests.suites)
INSTALLED := $(VENV)/.installed
# Most installed modules are never imported, so each is compiled at its first use.
unexport PYTHONDONTWRITEBYTECODE

# Settings for commands that need no servers. The database doesn't exist, and the key protects nothing.
WITHOUT_SERVERS := DATABASE_URL=postgresql://lint@%2Fnonexistent/lint REDIS_URL=redis://localhost \
	VERTEX_SECRET_KEY=this-key-only-lets-the-settings-load VERTEX_DB_POOL=0 VERTEX_DOTENV=

.PHONY: help dev servers install demo test check test-and-check check-long release-check image image-test drill model prove simulate cluster bench coverage mutants faults soak fuzz load \
	fuzz-readers screenshots upgrade-test package-test wheel lint schema format lock lock-servers lock-ethereum lock-generators lock-chains lock-cloud clean

PRINT_PYTHON = python="$(PYTHON)"; "$$python" -I -c "" 2>/dev/null \
	|| { echo "'$$python' is not an installed Python 3. Debian: apt-get install python3-venv" >&2; exit 1; }; \
	PYTHONPATH=. "$$python" -m cluster.bootstrap
# venv would keep the links to a former Python.
NEW_VENV = python=$$($(PRINT_PYTHON)) && rm -f $@ $(@D)/bin/python* && echo "$$python -m venv $(@D)" && "$$python" -m venv $(@D)
# A prerequisite that renews an environment whose Python was deleted, or replaced with another version.
if_broken = $(shell $(1)/bin/python -I -c "import pip" 2>/dev/null || echo broken)
.PHONY: broken python

# Plain `make` installs, and shows what to do next.
.PHONY: default
default: install help

## List the targets.
help:
	@awk -F: '/^## / { text = substr($$0, 4) } /^[a-z-]+:/ && text { printf "%-15s %s\n", $$1, text; text = "" }' Makefile

## Create .venv with the locked packages and the client. All other targets do this when needed.
install: $(INSTALLED)

## Print the path of a supported Python, after a download if necessary.
python:
	@$(PRINT_PYTHON)

$(INSTALLED): requirements/dev.lock client/pyproject.toml $(call if_broken,$(VENV))
	@$(NEW_VENV)
	$(PY) -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r requirements/dev.lock
	$(PY) -m pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation --editable client
	@touch $@

## Reshare a key on four real vertices. ARGS=--all adds more steps; ARGS=--keep leaves the consoles open.
demo: $(INSTALLED)
	@exec $(PY) -m cluster.demo $(ARGS)

## Run a cluster that keeps its data and reloads edited code. ARGS=--reset deletes the data.
dev: $(INSTALLED)
	@exec $(PY) -m tests.tools.dev $(ARGS)

# Downloads PostgreSQL and Valkey if the tests need them, because pytest would hide the progress.
servers: $(INSTALLED)
	@test -n "$$DATABASE_URL" || $(PY) -m cluster.server_programs

## Run the fast tests. They need no system packages. ARGS go to pytest.
test: servers
	@exec $(PYTEST)

## Run the other tests that CI requires, including real vertices, a browser and killed workers.
check: servers
	@$(PY) -m tests.packages check
	@exec $(PYTEST) --suite check

test-and-check: test check

## Run all slow suites, which takes hours, or only SUITES="faults browser". ARGS=--resume continues a run.
check-long: servers
	@$(PY) -m tests.packages $(SUITES)
	@failed=; for suite in $(SUITES); do echo "Suite $$suite"; $(PYTEST) --suite $$suite; \
		case $$? in 0) ;; 2) exit 2 ;; *) failed="$$failed $$suite" ;; esac; \
	done; test -z "$$failed" || { echo "Failed suites:$$failed" >&2; exit 1; }

## Run the automated steps of the release checklist in CONTRIBUTING.md.
release-check:
	@failed=; for step in .ci/run "make upgrade-test FROM=$(LAST_RELEASE)" "make package-test" \
		"make simulate MINUTES=20" "make soak MINUTES=20" "make bench" "make bench ARGS=--only=plans" \
		"$(PY) -m tests.packages network" "make bench ARGS=--only=delay" "make bench ARGS=--only=backups" \
		"$(PY) -m tests.bench.footprint" "$(PY) -m tests.tools.bench.compare $(LAST_RELEASE) --only idle"; do \
		echo "Step $$step"; $$step || failed="$$failed\n  $$step"; \
	done; test -z "$$failed" || { printf "Failed steps:$$failed\n" >&2; exit 1; }

## Test the upgrade from every release, or only FROM=0ade1e86. Needs the git history.
upgrade-test: servers
	@exec $(PY) -m pytest -s tests/upgrade/test_releases.py -k '$(FROM)'

## Install the wheel and the git URL into new environments, and run `vertex demo` and `vertex init` there.
package-test: $(INSTALLED)
	@exec $(PY) -m tests.package

## Build the wheels of Vertex and of the client in dist/.
wheel: $(INSTALLED)
	$(PY) -m hatchling build --target wheel
	cd client && ../$(PY) -m hatchling build --target wheel --directory ../dist

## Model-check the commit rule, with sizes too slow for `make check`. WORDS="2-of-3 liar" selects some.
model: $(INSTALLED)
	$(PY) -m tests.reshare.model $(WORDS)

## Prove with Z3 that the commit rule's specification is safe for every quorum size. `make check` includes this.
prove: servers
	@exec $(PY) -m pytest -q $(ARGS) --suite check tests/reshare/induction

## Play random histories of reshares and faults for MINUTES, from a new seed or from SEED.
simulate: servers
	@SIMULATE_MINUTES=$(MINUTES) SIMULATE_SEED=$(if $(filter file,$(origin SEED)),,$(SEED)) \
		exec $(PY) -m pytest -q -s --show-capture=no tests/reshare/simulator/test_new_seeds.py

## Run a throwaway cluster of PARTIES vertices, described in .cluster/cluster.json.
cluster: $(INSTALLED)
	@exec $(PY) -m cluster --parties $(PARTIES)

## Retake the pictures in docs/pictures/. Needs Chromium.
screenshots: $(INSTALLED)
	@exec $(PY) -m tests.browser.screenshots

## Measure the headline figures of docs/reference/performance.md, as JSON lines. ARGS="--only NAME" runs any one part.
bench: $(INSTALLED)
	@exec $(PY) -m tests.tools.bench $(ARGS)

## Measure the test coverage of mpc/. Fails below the limit in pyproject.toml.
coverage: $(INSTALLED)
	$(PY) -m coverage run -m pytest -q --suite all tests/mpc
	$(PY) -m coverage report

## Run mutation tests on mpc/, for up to an hour. MODULES="mpc.sign mpc.mul" selects some.
mutants: $(INSTALLED)
	@exec $(PY) -m tests.mutants $(MODULES)

## Inject random faults into a cluster. For example: FAULTS="--minutes 10 --only relay --seed 1".
faults: $(INSTALLED)
	@exec $(PY) -m tests.faults $(FAULTS)

## Run random operations under random faults for MINUTES.
soak: $(INSTALLED)
	@exec $(PY) -m tests.faults.soak --minutes $(MINUTES)

## Send random API requests (schemathesis). SEED=n generates other ones.
fuzz: $(INSTALLED)
	VERTEX_FUZZ_EXAMPLES=$(EXAMPLES) VERTEX_FUZZ_SEED=$(SEED) $(PY) -m pytest -q --timeout=3600 --suite fuzz

## Fuzz each of the parsers in READERS for MINUTES.
# Atheris is not in the lock, because few platforms have its wheels.
fuzz-readers: $(INSTALLED)
	test -d $(VENV)/atheris || $(PY) -m pip install --quiet --only-binary :all: --target $(VENV)/atheris atheris==3.0.0
	for reader in $(READERS); do PYTHONPATH=$(VENV)/atheris $(PY) -m tests.transactions.fuzz $(VENV)/corpus \
		--reader $$reader --minutes $(MINUTES) --seed $(SEED) || exit; done

## Measure progress while a thousand calls wait.
load: $(INSTALLED)
	@exec $(PY) -m tests.faults.load

# Docker if it runs, else Podman.
ENGINE = $(firstword $(foreach each,docker podman,$(shell $(each) info >/dev/null 2>&1 && echo $(each))))
VERSION = $(shell sed -n 's/^VERSION = "\(.*\)"/\1/p' vertex/version.py)
BASE_IMAGE = $(shell sed -n 's/^ARG BASE_IMAGE=//p' Dockerfile)

## Build the container image. PULL=0 uses the local base image without updating it, and BASE_IMAGE=… pins it.
image:
	@test -n "$(ENGINE)" || { echo "neither Docker nor Podman is running: install or start one" >&2; exit 1; }
	@test "$(PULL)" = 0 || $(ENGINE) pull $(BASE_IMAGE) \
		|| echo "could not pull $(BASE_IMAGE), so the image may lack security updates" >&2
	$(ENGINE) build --network host --tag vertex:$(VERSION) --tag vertex --build-arg VERSION=$(VERSION) \
		--build-arg BASE_IMAGE=$(BASE_IMAGE) --build-arg REVISION="$$(git describe --always --dirty)" .

## Test four vertices and a relay from the image, behind TLS.
image-test:
	@$(MAKE) --no-print-directory check-long SUITES=image

## Test restarts, failovers, restored backups and rotated keys.
drill:
	@$(MAKE) --no-print-directory check-long SUITES="drill drill-restore"

## Check formatting, types, import layers and migrations.
lint: $(INSTALLED)
	$(PY) -m ruff check .
	$(PY) -m ruff format --check .
	$(WITHOUT_SERVERS) $(PY) -m mypy
	$(VENV)/bin/lint-imports
	$(PY) -m tests.house.sql
	$(WITHOUT_SERVERS) $(PY) -W ignore::RuntimeWarning manage.py makemigrations --check --dry-run

## Write docs/openapi.json. A test fails if it differs from the document that a vertex serves.
schema: $(INSTALLED)
	$(WITHOUT_SERVERS) $(PY) -W ignore::RuntimeWarning manage.py spectacular \
		--validate --fail-on-warn --format openapi-json --file docs/openapi.json

## Write the manual's tables of settings and errors. A test fails if they differ from the code.
.PHONY: reference
reference: $(INSTALLED)
	$(PY) -m tests.house.reference

## Build the manual in build/docs/html, and fail on dead links. Needs npm.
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

## Check the image's packages for known vulnerabilities. Fails if the advisory database is unreachable.
AUDIT_VENV ?= build/audit-venv
.PHONY: advisories
advisories: $(INSTALLED) $(AUDIT_VENV)/.installed
	@exec $(PY) -m tests.house.advisories $(AUDIT_VENV)/bin/pip-audit

$(AUDIT_VENV)/.installed: requirements/advisories.lock $(call if_broken,$(AUDIT_VENV))
	@$(NEW_VENV)
	$(AUDIT_VENV)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r $<
	@touch $@

## Format the code.
format: $(INSTALLED)
	$(PY) -m ruff check --fix .
	$(PY) -m ruff format .

## Upgrade all locked packages, or only ARGS="--upgrade-package NAME". Needs uv and npm.
# The tests get the same versions as the image.
COMPILE = uv pip compile $(or $(ARGS),--upgrade) --quiet --universal --python-version 3.11 --generate-hashes --no-header --no-annotate
lock:
	$(COMPILE) requirements.txt --output-file requirements.lock
	$(COMPILE) requirements/dev.txt --constraint requirements.lock --output-file requirements/dev.lock
	$(COMPILE) requirements/docs.txt --output-file requirements/docs.lock
	$(COMPILE) requirements/sbom.txt --output-file requirements/sbom.lock
	$(COMPILE) requirements/advisories.txt --output-file requirements/advisories.lock
	$(subst 3.11,3.9,$(COMPILE)) requirements/bootstrap.txt --output-file requirements/bootstrap.lock
	cd requirements/mermaid && npm $(if $(ARGS),install,update) --package-lock-only

## Update the locks of PostgreSQL, Valkey, Python, Vault, Helm, Kubernetes and Compose for this platform.
lock-servers: $(INSTALLED)
	$(PY) -m cluster.conda lock servers
	$(PY) -m cluster.conda lock python
	$(PY) -m cluster.conda lock vault
	$(PY) -m tests.deploy.programs lock

## Update the locks of the programs that tests/ethereum/ runs. It needs uv.
lock-ethereum: $(INSTALLED)
	$(PY) -m tests.ethereum.programs lock

## Update the locks of the OpenAPI client generators. It needs uv.
lock-generators: $(INSTALLED)
	$(PY) -m tests.vertices.generated.programs lock

## Update the lock of the programs that tests/chains/ runs. It needs uv.
lock-chains: $(INSTALLED)
	$(PY) -m tests.chains.programs lock

## Update the locks of the programs that tests/cloud/ runs. It needs uv.
lock-cloud: $(INSTALLED)
	$(PY) -m tests.cloud.programs lock

## Delete .venv, builds and caches. Keeps .env and the data of `make dev`.
clean:
	rm -rf $(VENV) build dist .cluster staticfiles .mypy_cache .ruff_cache .pytest_cache .import_linter_cache .hypothesis .coverage
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

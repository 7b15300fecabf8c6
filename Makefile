# `make help` lists the commands. Codes that the scripts end with are kept in their messages; make itself ends with 2.
# Not .SHELLFLAGS, which the make 3.81 of macOS ignores.
SHELL := /usr/bin/env bash -euo pipefail
MAKEFLAGS += --no-print-directory
.DEFAULT_GOAL := help

STACK ?= cluster
# Values reach the commands through the environment, never as text of the recipe.
export STACK NODE SPEC ENGINE DRILL WORKLOAD REPORT DATA HOURS SEED COUNT PART ARGS
# Tests start the toolkit thousands of times. Without cached bytecode, each start would compile the whole package.
unexport PYTHONDONTWRITEBYTECODE

ENV := source ./env.sh
SETUP := bash toolchain/setup.sh
# Tests whose programs cannot be installed are reported as not run.
EXAMPLES := bash toolchain/steps/packages.sh lint; for step in node api browser compose; do bash toolchain/steps/$$step.sh || echo "$$step      the tests that need it are not run"; done
MYPY_FOR_CONTAINERS := mypy --python-version 3.13 --follow-imports silent $$(grep -o 'topologies/.*\.py' toolchain/container_modules.toml)

# Two stacks at a time; the tests of a class or file stay in order, because they share a stack.
LIVE := pytest -q -n 2 --dist loadscope --no-loadscope-reorder --durations 10
# The test that restarts the Docker engine would disturb all others: it runs by itself.
RESTART := tests/live/hosts/test_engine_restart.py
SLOW := $(LIVE) --ignore $(RESTART) tests/live tests/drills

.PHONY: help setup images plan up down status drift console metrics-config cli drill matrix verify check test test-live test-full \
	test-release test-rotation soak explore bench lint generate docs

help: ## This list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
	@echo "Stacks: standalone, replication, sentinel, cluster (the default), and every own configs/STACK.yaml"

setup: ## Install what is missing: packages, Python, Docker engine, Pulumi
	@$(SETUP)

images: ## Build images from packages ahead of their use: ENGINE=redis-8.8, client, ... or all (default) [REBUILD=1]
	@bash toolchain/steps/images.sh $(if $(REBUILD),--rebuild) $${ENGINE:-all}

plan: ## What a spec would create, without touching Docker: SPEC=configs/x.yaml or STACK=
	@bash toolchain/steps/python.sh >&2; $(ENV); python scripts/plan.py "$${SPEC:-configs/$$STACK.yaml}" $$ARGS

up: ## Set up, then pulumi up; at a terminal it asks before it removes nodes or users: STACK= [ARGS=--yes]
	@$(SETUP) none; $(ENV); python scripts/up.py --stack "$$STACK" $$ARGS

down: ## pulumi destroy; data volumes are kept unless DATA=delete: STACK=
	@bash toolchain/steps/engine.sh; $(ENV); python scripts/down.py --stack "$$STACK" --data "$${DATA:-keep}" $$ARGS

status: ## Roles, lag, memory, health of every node: STACK=
	@$(ENV); python scripts/status.py --stack "$$STACK" $$ARGS

drift: ## What of the live servers and containers is not as declared: STACK=
	@$(ENV); python scripts/drift.py --stack "$$STACK" $$ARGS

console: ## The address of the live page: all stacks that have `monitoring: {}`
	@$(ENV); python scripts/console.py $$ARGS

metrics-config: ## Files for a Prometheus of your own: targets, alert rules: STACK=
	@$(ENV); python scripts/metrics_config.py --stack "$$STACK" $$ARGS

cli: ## The engine's own client with the right credentials: STACK= [NODE=]
	@$(ENV); python scripts/cli.py --stack "$$STACK" $${NODE:+--node "$$NODE"} $$ARGS

drill: ## Break the running stack and see what holds: DRILL= STACK= [WORKLOAD=] [REPORT=]
	@$(SETUP) client; $(ENV); python scripts/drill.py run "$${DRILL:?name a drill: make drill DRILL=... STACK=...}" \
		--stack "$$STACK" $${WORKLOAD:+--workload "$$WORKLOAD"} --report "$${REPORT:-reports/$$STACK-$$DRILL}" $$ARGS

matrix: ## Which topology and policy carries which use of Redis: measured, then written to bench/workloads.md
	@$(SETUP) redis-8.0 client; $(ENV); python scripts/matrix.py $$ARGS

verify: ## Check the running stack against what is declared: STACK=
	@$(ENV); python scripts/verify.py --stack "$$STACK" $$ARGS

check: ## Lint, types, unit and program tests; needs neither Docker nor Pulumi
	@$(MAKE) lint; $(ENV); pytest -q -n 2 --dist loadfile tests/unit tests/program

test: ## make check, then every topology, backup, restore, failover and drills on throw-away stacks; ARGS= goes to those
	@$(MAKE) check
	@echo "make check has passed. The live tests take about 5 minutes. On a new machine, building the images comes first (2 minutes)," \
		"and so does building Pulumi if it cannot be downloaded (about 10 minutes)."
	@$(SETUP) default client; $(ENV); $(LIVE) tests/smoke $$ARGS

test-live: ## The wider live suite; it restarts the Docker engine if no other containers run
	@$(SETUP) default redis-8.0 client; $(EXAMPLES); $(ENV); $(SLOW) $$ARGS; pytest -q $(RESTART)

test-full: ## Everything: all engines, all drills, kills at random instants. PART=2/N runs the second of N equal parts
	@if [[ "$${PART:-1/1}" = 1/* ]]; then $(MAKE) test ARGS=; fi
	@$(SETUP) all; $(EXAMPLES); $(ENV); $(SLOW) --full --part "$${PART:-1/1}" $$ARGS; \
		if [[ "$${PART:-1/1}" = 1/* ]]; then pytest -q $(RESTART); fi

test-release: ## What a release needs besides make test: every drill, every alert, upgrades; continues after a stop
	@$(SETUP) all; $(ENV); exec python -m tests.release.run

test-rotation: ## About ten minutes of the slower tests that judge no time; the commit chooses them, or PART=2/128
	@$(SETUP) all; $(EXAMPLES); $(ENV); part="$${PART:-$$((16#$$(git rev-parse HEAD | cut -c1-7) % 128 + 1))/128}"; echo "part $$part"; \
		$(SLOW) --full -m "not timed" --part "$$part" $$ARGS; if [[ "$$part" = 1/* ]]; then pytest -q $(RESTART); fi

soak: ## Random drills, changes, backups and restores on one throw-away stack, until something is wrong: HOURS= SEED= [SPEC=]
	@$(SETUP) all; $(ENV); python -m tests.soak.run $${HOURS:+--hours "$$HOURS"} $${SEED:+--seed "$$SEED"} $${SPEC:+--spec "$$SPEC"} $$ARGS

explore: ## Generated accidents and commands on throw-away stacks, judged for lost keys, false success and bad advice: SEED= COUNT=
	@$(SETUP) all; $(ENV); exec python -m tests.explore.run $${SEED:+--seed "$$SEED"} $${COUNT:+--count "$$COUNT"} $$ARGS

bench: ## Times side by side with plain docker and redis-cli
	@$(SETUP) redis-8.0 client; $(ENV); python -m bench.run $$ARGS

lint: ## Style, types, import directions, shell scripts
	@bash toolchain/steps/packages.sh lint >&2; bash toolchain/steps/python.sh >&2; $(ENV); failed=0; \
		for check in "ruff check ." "ruff format --check ." "mypy" "$(MYPY_FOR_CONTAINERS)" "lint-imports" "bash toolchain/lint_shell.sh"; do \
			$$check || failed=10; \
		done; exit $$failed

generate: ## Write all generated files: the spec's schema and arguments, reference pages, runbook, dashboards, golden files
	@bash toolchain/steps/python.sh >&2; $(ENV); \
		python -m pip install --quiet --disable-pip-version-check --require-hashes --requirement toolchain/dashboards.txt; \
		for module in topologies.spec.schema toolchain.manual.{faults,guarantees,python,runbook,spec} toolchain.{container_modules,dashboards}; do python -m $$module; done; \
		pytest -q --update-golden tests/unit/commands/test_plan.py tests/unit/plan/test_nodes.py

docs: ## The documentation as a web site in site/; a broken link fails
	@bash toolchain/steps/python.sh >&2; $(ENV); \
		python -m pip install --quiet --disable-pip-version-check --require-hashes --requirement docs/requirements.txt; \
		NO_MKDOCS_2_WARNING=1 mkdocs build --strict --quiet; echo "open site/index.html; with search: python -m http.server --directory site"

site_name: redis-topologies
site_description: Redis topologies as code, proven by drills
docs_dir: docs
site_dir: site
hooks: [docs/site_hooks.py]
use_directory_urls: false  # links also work when the files are opened without a web server
extra_css: [site.css]
extra_javascript: [site.js]
plugins:
  - search:
      separator: '[\s\-,:;?()]+'
      fields: {title: {boost: 5}}  # by default, one word in a title outweighs all words in a text
theme:
  name: material
  font: false  # no request to a font server
  features: [navigation.sections, navigation.top, content.code.copy, search.highlight, toc.follow]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: red, toggle: {icon: material/weather-night, name: Dark}}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: red, toggle: {icon: material/weather-sunny, name: Light}}
markdown_extensions:
  - admonition
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.tasklist
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format }
exclude_docs: |
  requirements.*
  site_hooks.py
validation:
  nav: {omitted_files: warn, not_found: warn}
  links: {not_found: warn, anchors: warn, unrecognized_links: warn}
nav:
  - Start: index.md
  - All tasks and pages: manual.md
  - Tutorial: tutorial.md
  - From nothing to production: production.md
  - Design a stack:
      - Choose a topology: guide/choosing.md
      - Engines and modules: guide/engines.md
      - Disks, laptops, proxies: guide/machine.md
      - How a failover works: guide/failover.md
      - Guarantees: guarantees.md
      - Limits: limits.md
      - TLS: guide/tls.md
      - Several hosts: guide/hosts.md
      - A second site: guide/standby.md
      - Two people and CI: guide/team.md
      - Staging and production: guide/staging.md
      - Your own Pulumi program: guide/integrate.md
  - Use it:
      - Connect an application: guide/connecting.md
      - Docker Compose: guide/compose.md
      - One URL through failovers: guide/endpoint.md
      - Test your application: guide/testing.md
      - Verify a topology in CI: guide/ci.md
      - Move in from a running Redis: guide/migrate.md
      - Caching: guide/caching.md
      - Recipes and workloads: guide/applications.md
  - Operate it:
      - When something is wrong: guide/trouble.md
      - Find out what happened: guide/events.md
      - When a host is lost: guide/lost-host.md
      - Known bugs: known-bugs.md
      - Monitoring: guide/monitoring.md
      - Notifications: guide/notifications.md
      - Change a running stack: guide/change.md
      - Upgrade: guide/upgrade.md
      - Your own passwords: guide/passwords.md
      - Rotate secrets: guide/rotation.md
      - Resharding: guide/reshard.md
      - Repair: guide/repair.md
      - Tuning: guide/tuning.md
  - Keep the data:
      - State, and what to back up: state.md
      - Backups: guide/backup.md
      - Restoring: guide/restore.md
      - Point-in-time recovery: guide/point-in-time.md
      - Load files of any Redis: guide/replay.md
      - Bring back lost writes: guide/kept.md
      - Compare data: guide/digest.md
  - Prove it:
      - Drills: guide/drills.md
      - Write your own drill: guide/own-drills.md
      - Faults and targets: guide/faults.md
      - Drill any Redis: guide/any-redis.md
      - Verify, and find drift: guide/verify.md
  - Reference:
      - Spec: guide/spec.md
      - Commands: commands.md
      - Python: python.md
      - Glossary: glossary.md
      - Performance: performance.md
      - Security: security.md
      - Compatibility: compatibility.md
      - Changelog: changelog.md
  - For contributors:
      - Contributing: contributing.md
      - Architecture: architecture.md
      - Randomized fault testing: explore.md
      - Redis behaviour: redis-behaviour.md
      - Design decisions:
          - decisions/README.md
          - decisions/provisioning.md
          - decisions/node-supervisor.md
          - decisions/who-may-be-primary.md
          - decisions/failover-on-crash.md
          - decisions/kept-files.md
          - decisions/switchover.md
          - decisions/standby.md
          - decisions/changes.md
          - decisions/ssh.md
          - decisions/moving-slots.md
          - decisions/backups.md
          - decisions/drills.md
          - decisions/events.md

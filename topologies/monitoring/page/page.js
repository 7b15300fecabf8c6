// The live page: asks Prometheus, which also serves this file, and draws what it answers. It changes nothing.

const REFRESH_MILLISECONDS = 3000;
const HISTORY_SECONDS = 900;
const SHORTEST_HISTORY_SECONDS = 120; // of a new stack
const STEP_SECONDS = 5;
const PATIENCE_MILLISECONDS = 15000;
const GAP_SECONDS = 15;
const ALERTS_SHOWN = 3; // of each kind
const GAUGES = [
  "redis_node_up", "redis_node_role", "redis_node_link_up", "redis_application_clients", "redis_memory_used_bytes", "redis_memory_max_bytes",
  "redis_node_obstacle",
];
// Commands and clients are those of the applications, without replication and the toolkit's own.
const COMMANDS = "redis_application_requests_per_second";
const meanLatency = (by) => `sum by (${by}) (redis_application_busy_ratio) / (sum by (${by}) (${COMMANDS}) > 0)`;
// What the chart of a stack shows.
const HISTORIES = {
  commands: `sum by (stack) (${COMMANDS})`,
  latency: meanLatency("stack"),
  outages: "max by (stack) (redis_shard_without_primary)",
  operations: "redis_operation",
  alerts: 'max by (stack, alertname) (ALERTS{alertstate="firing"})',
};
const OBSTACLES = { maxclients: "too many clients", script: "script blocks", login: "login refused", certificate: "bad certificate" };
const SIGNS = { met: "M5 13l4 4L19 7", missed: "M6 6l12 12M18 6L6 18", unknown: "M12 6v7M12 17v.5" };

async function ask(path, parameters) {
  const answer = await fetch(`../api/v1/${path}?${new URLSearchParams(parameters)}`);
  if (!answer.ok) throw new Error(`Prometheus answers ${answer.status}`);
  return (await answer.json()).data;
}

const query = async (expression) => (await ask("query", { query: expression })).result;

// Text from metrics is never taken for HTML.
const escape = (text) => String(text).replace(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`);
const pill = (css, text) => `<span class="pill ${css}">${escape(text)}</span>`;
const short = (value) => (value >= 10000 ? `${Math.round(value / 1000)}k` : value >= 10 ? Math.round(value) : value.toFixed(1));
const megabytes = (bytes) => (bytes >= 10 * 2 ** 30 ? `${Math.round(bytes / 2 ** 30)} GB` : `${(bytes / 2 ** 20).toFixed(bytes < 10 * 2 ** 20 ? 1 : 0)} MB`);
const microseconds = (seconds) => (seconds < 0.01 ? `${(seconds * 1e6).toFixed(0)} µs` : `${(seconds * 1e3).toFixed(0)} ms`);
const sum = (nodes, name) => nodes.reduce((total, node) => total + (node[name] ?? 0), 0);

function duration(seconds) {
  const [unit, size] = [["d", 86400], ["h", 3600], ["min", 60]].find(([, one]) => seconds >= 2 * one) ?? ["s", 1];
  return `${Math.max(0, Math.floor(seconds / size))} ${unit}`;
}

// All that is known of each stack: its nodes, its backups, what is being done to it, and the last minutes.
async function observe() {
  const end = Math.floor(Date.now() / 1000);
  const range = async (expression) =>
    (await ask("query_range", { query: expression, start: end - HISTORY_SECONDS, end, step: STEP_SECONDS })).result;
  const names = Object.keys(HISTORIES);
  const [gauges, commands, latency, facts, alerts, ...ranges] = await Promise.all([
    query(`{__name__=~"${GAUGES.join("|")}"}`), query(COMMANDS), query(meanLatency("stack, node")),
    query('{__name__=~"redis_backup_.*|redis_stack_info|redis_operation|redis_alert_delivery_failed"}'), ask("alerts", {}), ...names.map((name) => range(HISTORIES[name])),
  ]);
  const stacks = new Map();
  const stackOf = ({ metric }) => {
    if (!stacks.has(metric.stack)) stacks.set(metric.stack, { name: metric.stack, nodes: new Map(), operations: [], undelivered: [], facts: {}, info: {}, history: {} });
    return stacks.get(metric.stack);
  };
  const note = (series, name) => {
    const { metric, value } = series;
    const nodes = stackOf(series).nodes;
    const node = nodes.get(metric.node) ?? { name: metric.node, shard: "", kind: "data" };
    nodes.set(metric.node, Object.assign(node, { shard: metric.shard ?? node.shard, kind: metric.kind ?? node.kind, [name]: Number(value[1]) }));
    if (metric.__name__ === "redis_node_role") node.role = metric.role;
    if (metric.__name__ === "redis_node_obstacle") node.obstacle = OBSTACLES[metric.cause];
  };
  gauges.forEach((series) => note(series, series.metric.__name__));
  commands.forEach((series) => note(series, "commands"));
  latency.forEach((series) => note(series, "latency"));
  facts.forEach((series) => {
    const stack = stackOf(series);
    if (series.metric.__name__ === "redis_operation") stack.operations.push(series.metric);
    else if (series.metric.receiver) stack.undelivered.push(...(Number(series.value[1]) ? [series.metric] : []));
    else if (series.metric.__name__ === "redis_stack_info") stack.info = series.metric;
    else stack.facts[series.metric.__name__.replace("redis_backup_", "")] = Number(series.value[1]);
  });
  names.forEach((name, number) => {
    for (const series of ranges[number]) if (stacks.has(series.metric.stack)) (stacks.get(series.metric.stack).history[name] ??= []).push(series);
  });
  const order = (node) => `${node.kind} ${node.shard.padStart(3)} ${node.role === "primary" ? 0 : 1} ${node.name}`;
  return {
    end,
    stacks: [...stacks.values()]
      .filter((stack) => stack.nodes.size)
      .map((stack) => ({ ...stack, nodes: [...stack.nodes.values()].sort((a, b) => order(a).localeCompare(order(b))) }))
      .sort((a, b) => a.name.localeCompare(b.name)),
    alerts: alerts.alerts.filter((alert) => alert.state === "firing" && alert.labels.stack), // a heartbeat has no stack
  };
}

// ---- nodes

function roleOf(node) {
  if (node.redis_node_up === undefined) return pill("unknown", "unknown");
  if (!node.redis_node_up) return pill("false", node.obstacle ?? "down");
  if (node.kind === "sentinel") return pill("within", "sentinel");
  return node.role === "primary" ? pill("true", "primary") : pill(node.redis_node_link_up === 0 ? "false" : "within", node.role ?? "unknown");
}

function memoryOf(node) {
  if (node.kind === "sentinel" || !node.redis_node_up || node.redis_memory_used_bytes === undefined) return '<td class="memory"></td>';
  const share = node.redis_memory_max_bytes ? node.redis_memory_used_bytes / node.redis_memory_max_bytes : 0;
  const limit = node.redis_memory_max_bytes ? `<span class="wide"> of ${megabytes(node.redis_memory_max_bytes)}</span>` : "";
  return `<td class="memory ${share > 0.9 ? "bad" : ""}">${megabytes(node.redis_memory_used_bytes)}${limit}
    <div class="meter"><i style="width:${Math.min(100, 100 * share).toFixed(0)}%"></i></div></td>`;
}

function row(node, number, nodes) {
  const cell = (value, text, css = "") => `<td class="n ${css}">${value === undefined || !node.redis_node_up ? "–" : text(value)}</td>`;
  const isFirst = number > 0 && nodes[number - 1].shard !== node.shard;
  return `<tr class="${isFirst ? "shard" : ""}"><td>${escape(node.name)}</td><td class="wide">${node.kind === "sentinel" ? "" : escape(node.shard)}</td>
    <td>${roleOf(node)}</td>${cell(node.commands, short)}${cell(node.latency, microseconds, "wide")}
    ${cell(node.redis_application_clients, String, "wide")}${memoryOf(node)}</tr>`;
}

// ---- the last minutes

// Runs of samples without a long gap, as pairs of their first and last moment.
function periods(values, isOn = () => true) {
  const found = [];
  for (const [at, value] of values) {
    if (!isOn(Number(value))) continue;
    const last = found.at(-1);
    if (last && at - last[1] <= GAP_SECONDS) last[1] = at;
    else found.push([at, at]);
  }
  return found;
}

function chart({ history }, end, width) {
  const commands = history.commands?.[0]?.values ?? [];
  if (commands.length < 2) return "";
  const hasFlags = history.operations || history.alerts;
  const [head, rate, gap, time, foot] = [hasFlags ? 40 : 6, 64, 14, 40, 22];
  const height = head + rate + gap + time + foot;
  const span = Math.min(HISTORY_SECONDS, Math.max(SHORTEST_HISTORY_SECONDS, end - commands[0][0]));
  const x = (at) => Math.max(0, width * (1 - (end - at) / span));
  const curve = (values, top, room) => {
    const numbers = values.map(([at, value]) => [at, Number(value)]).filter(([, value]) => Number.isFinite(value));
    const most = Math.max(1e-6, ...numbers.map(([, value]) => value));
    return { most, points: numbers.map(([at, value]) => `${x(at).toFixed(1)},${(top + room * (1 - value / most)).toFixed(1)}`) };
  };
  const parts = [];
  for (let minutes = 0; minutes <= span / 60; minutes += span > 300 ? 5 : 1) {
    const at = x(end - 60 * minutes);
    const anchor = minutes === 0 ? "end" : at < 20 ? "start" : "middle";
    parts.push(`<line x1="${at}" x2="${at}" y1="${head}" y2="${height - foot}" class="grid"/>
      <text x="${at}" y="${height - 6}" class="axis" text-anchor="${anchor}">${minutes ? `${minutes} min ago` : "now"}</text>`);
  }
  const band = ([from, to], css, title) =>
    `<rect x="${x(from)}" y="${head}" width="${Math.max(2, x(to) - x(from))}" height="${rate + gap + time}" class="${css}"><title>${escape(title)}</title></rect>`;
  for (const series of history.outages ?? []) parts.push(...periods(series.values).map((one) => band(one, "outage", "a shard without a primary")));
  const busy = new Map();
  for (const { metric, values } of history.operations ?? []) busy.set(metric.operation, [...(busy.get(metric.operation) ?? []), ...values]);
  const flags = [];
  for (const [operation, values] of busy) {
    for (const one of periods(values.sort((a, b) => a[0] - b[0]))) {
      parts.push(band(one, "fault-band", operation));
      flags.push([one[0], "flag-heal", operation]);
    }
  }
  for (const { metric, values } of history.alerts ?? []) flags.push(...periods(values).map(([from]) => [from, "flag-fault", metric.alertname.replace("Redis", "")]));
  const traffic = curve(commands, head, rate);
  const latency = curve(history.latency?.[0]?.values ?? [], head + rate + gap, time);
  const [first, last] = [traffic.points[0], traffic.points.at(-1)].map((point) => point.split(",")[0]);
  parts.push(`<polygon points="${first},${head + rate} ${traffic.points.join(" ")} ${last},${head + rate}" class="ok"/>
    <polyline points="${latency.points.join(" ")}" class="latency-p50"/>`);
  const rows = [-1, -1];
  for (const [at, css, label] of flags.sort((a, b) => a[0] - b[0])) {
    const room = 7 * label.length + 10;
    const left = x(at) + room > width ? x(at) - room : x(at); // beside its line
    const free = rows.findIndex((taken) => left > taken);
    parts.push(`<line x1="${x(at)}" x2="${x(at)}" y1="${free < 0 ? head : 6 + 16 * free}" y2="${height - foot}" class="${css} faint"><title>${escape(label)}</title></line>`);
    if (free < 0) continue;
    rows[free] = left + room;
    parts.push(`<text x="${left + 5}" y="${14 + 16 * free}" class="${css} flag">${escape(label)}</text>`);
  }
  return `<div class="legend"><span><i class="ok"></i>commands per second, at most ${short(traffic.most)}</span>
      ${latency.points.length ? `<span><i class="p50 dash"></i>mean time of a command, at most ${microseconds(latency.most)}</span>` : ""}</div>
    <svg viewBox="0 0 ${width} ${height}" role="img" aria-label="The last minutes">${parts.join("")}</svg>`;
}

// ---- a stack

function backupTiles({ facts }, now, tile) {
  const since = (moment) => (moment ? `${duration(now - moment)}<small>ago</small>` : "none yet");
  if (facts.problems === undefined) return tile("last backup", "–", "no schedule");
  const next = facts.next_seconds ? `next in ${duration(facts.next_seconds - now)}` : "";
  return tile("last backup", facts.running ? "running" : since(facts.last_success_seconds), next, facts.problems ? "bad" : "")
    + tile("last rehearsal", since(facts.last_rehearsal_seconds), "");
}

const alertLine = ({ annotations, activeAt }, end) =>
  `${escape(annotations.summary)} <span class="soft small">${duration(end - Date.parse(activeAt) / 1000)} ago</span>`;

function section(stack, alerts, end, width) {
  const { name, nodes, operations, undelivered, info } = stack;
  const own = alerts.filter((alert) => alert.labels.stack === name);
  const data = nodes.filter((node) => node.kind === "data");
  const answering = nodes.filter((node) => node.redis_node_up).length;
  const tile = (title, value, text = "", css = "") =>
    `<div class="tile ${css}"><div class="name">${title}</div><div class="big">${value}</div><div class="note">${text}</div></div>`;
  const listed = [...new Set(own.map(({ labels }) => labels.alertname))].map((kind) => {
    const same = own.filter(({ labels }) => labels.alertname === kind);
    const [{ labels, annotations }] = same;
    const more = same.length > ALERTS_SHOWN ? `<br>and ${same.length - ALERTS_SHOWN} more` : "";
    return `<li>${pill(labels.severity === "critical" ? "false" : "unknown", kind)}${same.length > 1 ? "<br>" : ""}
      ${same.slice(0, ALERTS_SHOWN).map((alert) => alertLine(alert, end)).join("<br>")}${more}
      <br><span class="soft small">first run <code>${escape(annotations.command)}</code></span></li>`;
  });
  for (const { receiver, reason } of undelivered) {
    listed.push(`<li>${pill("false", "not delivered")} notifications do not reach ${escape(receiver)}: ${escape(reason)}
      <br><span class="soft small">correct the receiver, then run <code>redis-topologies alerts test --stack ${escape(name)}</code></span></li>`);
  }
  const busy = operations.map(({ operation, phase }) => `<span>under way <b>${escape(operation)}${phase ? `, ${escape(phase)}` : ""}</b></span>`);
  return `<section class="card" data-stack="${escape(name)}"><h2>${escape(name)}</h2>
    <div class="facts">${info.topology ? `<span>${escape(info.topology)}, ${escape(info.engine)}</span>` : ""}${busy.join("")}</div>
    ${listed.length ? `<ul class="alerts">${listed.join("")}</ul>` : ""}
    <div class="tiles">${tile("nodes that answer", `${answering}<small>of ${nodes.length}</small>`, "", answering < nodes.length ? "bad" : "")}
    ${tile("commands/s", short(sum(data, "commands")))}${tile("clients", sum(data, "redis_application_clients"))}
    ${tile("memory", megabytes(sum(data, "redis_memory_used_bytes")), `of ${megabytes(sum(data, "redis_memory_max_bytes"))}`)}
    ${backupTiles(stack, end, tile)}</div>
    ${chart(stack, end, width)}
    <div class="scroll" style="margin-top:14px"><table><thead><tr><th>node</th><th class="wide">shard</th><th>role</th><th class="n">commands<span class="wide"> per second</span></th>
    <th class="n wide">mean time</th><th class="n wide">clients</th><th class="memory">memory</th></tr></thead>
    <tbody>${nodes.map(row).join("")}</tbody></table></div></section>`;
}

function showVerdict(result, word, lead) {
  const card = document.getElementById("verdict");
  card.className = `card verdict ${result}`;
  card.querySelector("path").setAttribute("d", SIGNS[result]);
  card.querySelector(".word").textContent = word;
  card.querySelector(".lead").textContent = lead;
}

let drawn = Date.now();

async function refresh() {
  if (document.hidden) return;
  const place = document.getElementById("stacks");
  try {
    const { stacks, alerts, end } = await observe();
    // On a busy machine the roles of a second may be missing; then the last picture stays.
    const isComplete = stacks.every(({ nodes }) => nodes.some((node) => node.redis_node_up !== undefined));
    if (!isComplete && Date.now() - drawn < PATIENCE_MILLISECONDS) return;
    drawn = Date.now();
    const width = Math.max(260, place.clientWidth - (window.innerWidth <= 640 ? 34 : 54));
    place.innerHTML = stacks.map((stack) => section(stack, alerts, end, width)).join("");
    document.getElementById("updated").textContent = `As of ${new Date().toLocaleTimeString()}`;
    const down = stacks.flatMap(({ name, nodes }) => nodes.filter((node) => node.redis_node_up === 0).map((node) => `${node.name} of ${name}`));
    const affected = [...new Set(alerts.map((alert) => alert.labels.stack))].sort();
    const unheard = stacks.filter(({ undelivered }) => undelivered.length).map(({ name }) => name);
    if (!stacks.length) showVerdict("unknown", "No data yet", "The first numbers come within 15 seconds.");
    else if (alerts.length) showVerdict(alerts.some(({ labels }) => labels.severity === "critical") ? "missed" : "unknown", `${alerts.length} ${alerts.length > 1 ? "alerts" : "alert"}`, `Look at ${affected.join(", ")}.`);
    else if (unheard.length) showVerdict("missed", "Alerts do not arrive", `Look at ${unheard.join(", ")}.`);
    else if (down.length) showVerdict("unknown", "No alert yet", `${down.join(", ")} ${down.length > 1 ? "are" : "is"} down.`);
    else showVerdict("met", "No alerts", `${stacks.length} ${stacks.length > 1 ? "stacks are" : "stack is"} watched.`);
  } catch (error) {
    if (Date.now() - drawn < PATIENCE_MILLISECONDS) return;
    // Old numbers would look like current ones.
    place.innerHTML = "";
    showVerdict("unknown", "No answer", `${error.message}. Look at it with: docker logs topologies-monitoring`);
  }
}

document.addEventListener("visibilitychange", refresh);
setInterval(refresh, REFRESH_MILLISECONDS);
refresh();

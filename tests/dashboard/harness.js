// Helpers for the browser flows: requests to the Rust test (mod.rs), and child processes.

const { spawn } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");

const TIMEOUT_MS = Number(process.env.BROWSER_TIMEOUT_MS ?? 120_000);
const tempDir = fs.mkdtempSync(`${os.tmpdir()}/redrive-dashboard-`);
const children = [];
const responses = readline.createInterface({ input: process.stdin }).on("close", () => process.exit(1));

process.on("exit", () => {
  children.forEach((child) => child.kill());
  fs.rmSync(tempDir, { recursive: true, force: true });
});

/** Sends a request to the Rust test and resolves to its response. */
function request(verb, ...args) {
  console.log(JSON.stringify([verb, args.map((arg) => (typeof arg === "string" ? arg : JSON.stringify(arg)))]));
  return new Promise((resolve) => responses.once("line", (line) => resolve(JSON.parse(line))));
}

const kubectl = (args, input = "") => request("kubectl", input, ...args.split(" "));
const get = async (args) => JSON.parse(await kubectl(`get ${args} -o json`));
const base64 = (text) => (text === null ? null : Buffer.from(text).toString("base64"));

/** Binds one of Redrive's roles. A namespaced installation has no ClusterRoles, so this creates it as a Role. */
async function grant(namespace, role, subject) {
  const shipped = fs.readFileSync(`${__dirname}/../../manifests/policies.yaml`, "utf8").split("\n---\n");
  const rules = shipped.find((object) => object.includes(`name: redrive-${role}\n`));
  await kubectl(`create -n ${namespace} -f -`, rules.replace("kind: ClusterRole", "kind: Role"));
  await kubectl(`create rolebinding ${role} -n ${namespace} --role redrive-${role} ${subject}`);
}

/** Each record is [key, value, {header: value}]. */
function produce(topic, records) {
  const record = ([key, value, headers = {}]) => ({
    key: base64(key),
    value: base64(value),
    headers: Object.entries(headers).map(([name, text]) => [name, base64(text)]),
  });
  return request("kafka", "produce", { topic, records: records.map(record) });
}

/** Polls until the result is truthy, and returns it. */
async function until(description, poll) {
  for (const started = Date.now(); Date.now() - started < TIMEOUT_MS; await sleep(250)) {
    const result = await poll();
    if (result) return result;
  }
  throw new Error(`timed out waiting for ${description}`);
}

const tool = (name) => `${process.env.TOOLS}/${name}`;

function start(program, args) {
  const env = { ...process.env, KUBECONFIG: `${tempDir}/kubeconfig`, TZ: "Asia/Tokyo" };
  const child = Object.assign(spawn(program, args, { env, stdio: ["ignore", "pipe", "inherit"] }), { output: "" });
  child.stdout.on("data", (text) => (child.output += text));
  child.exited = new Promise((resolve) => child.on("close", resolve));
  children.push(child);
  return child;
}

/** Starts the plugin with the administrator's kubeconfig. `loginUrl(n)` is the nth single-use URL that it prints. */
async function startDashboard(args) {
  fs.writeFileSync(`${tempDir}/kubeconfig`, await request("kubeconfig"));
  const child = start(process.env.PLUGIN, args);
  await until("the dashboard to start", () => child.output);
  return Object.assign(child, { loginUrl: (n) => until("a login URL", () => child.output.match(/http:\S+/g)?.[n]) });
}

/** Runs a command copied from a page in a shell, and returns its stdout. */
async function runCommand(command) {
  const child = start("sh", ["-c", command.replace("kubectl redrive", '"$PLUGIN"')]);
  if ((await child.exited) !== 0) throw new Error(`${command} failed: ${child.output}`);
  return child.output;
}

/** Starts nginx as a login proxy that adds the user's token to each request, and returns its port. */
async function startLoginProxy(upstream, token) {
  const port = await request("port");
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${tempDir}/${kind};`);
  // As root, nginx looks up its default group, which may not exist on this distribution.
  const user = process.getuid() === 0 ? "user root;" : "";
  const config = `${user} daemon off; master_process off; pid ${tempDir}/nginx.pid; events {}
    http { access_log off; ${paths.join(" ")}
      server { listen 127.0.0.1:${port};
        location / { proxy_pass http://127.0.0.1:${upstream}; proxy_set_header Host $host; proxy_set_header Authorization "Bearer ${token}"; } } }`;
  fs.writeFileSync(`${tempDir}/nginx.conf`, config);
  start(tool("nginx"), ["-e", "stderr", "-c", `${tempDir}/nginx.conf`]);
  await until("nginx to start", () => fs.existsSync(`${tempDir}/nginx.pid`));
  return port;
}

/** Sends a request with arbitrary headers to a local port, and returns the HTTP status. */
function httpStatus(port, path, headers = {}, method = "GET") {
  return new Promise((resolve, reject) => {
    const onResponse = (response) => resolve(response.destroy().statusCode);
    http.request({ host: "127.0.0.1", port, path, headers, method }, onResponse).on("error", reject).end();
  });
}

module.exports = {
  TIMEOUT_MS,
  base64,
  get,
  grant,
  httpStatus,
  kubectl,
  produce,
  request,
  runCommand,
  startDashboard,
  startLoginProxy,
  tool,
  until,
};

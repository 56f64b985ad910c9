// What a flow plays on: the other side (tests/dashboard/mod.rs), and the programs that it starts.

const { spawn } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const os = require("node:os");
const readline = require("node:readline");
const { setTimeout: pause } = require("node:timers/promises");

const PATIENCE = Number(process.env.PATIENCE_MS ?? 120_000);
const folder = fs.mkdtempSync(`${os.tmpdir()}/redrive-dashboard-`);
const children = [];
const answers = readline.createInterface({ input: process.stdin }).on("close", () => process.exit(1));

process.on("exit", () => {
  children.forEach((child) => child.kill());
  fs.rmSync(folder, { recursive: true, force: true });
});

function ask(verb, ...words) {
  console.log(JSON.stringify([verb, words.map((word) => (typeof word === "string" ? word : JSON.stringify(word)))]));
  return new Promise((resolve) => answers.once("line", (line) => resolve(JSON.parse(line))));
}

const kubectl = (words, input = "") => ask("kubectl", input, ...words.split(" "));
const get = async (words) => JSON.parse(await kubectl(`get ${words} -o json`));
const base64 = (text) => (text === null ? null : Buffer.from(text).toString("base64"));

/** Binds one of the roles that Redrive ships. An installation for single namespaces has none, so it is made there. */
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
  return ask("kafka", "produce", { topic, records: records.map(record) });
}

async function until(what, look) {
  for (const began = Date.now(); Date.now() - began < PATIENCE; await pause(250)) {
    const seen = await look();
    if (seen) return seen;
  }
  throw new Error(`${what} did not come about`);
}

const tool = (name) => `${process.env.TOOLS}/${name}`;

function start(program, words) {
  const env = { ...process.env, KUBECONFIG: `${folder}/kubeconfig`, TZ: "Asia/Tokyo" };
  const child = Object.assign(spawn(program, words, { env, stdio: ["ignore", "pipe", "inherit"] }), { printed: "" });
  child.stdout.on("data", (text) => (child.printed += text));
  child.ended = new Promise((resolve) => child.on("close", resolve));
  children.push(child);
  return child;
}

/** The plugin with the administrator's kubeconfig. `invitation(n)` is the nth address that it prints. */
async function dashboard(words) {
  fs.writeFileSync(`${folder}/kubeconfig`, await ask("kubeconfig"));
  const child = start(process.env.PLUGIN, words);
  await until("the dashboard", () => child.printed);
  return Object.assign(child, { invitation: (n) => until("an address", () => child.printed.match(/http:\S+/g)?.[n]) });
}

/** Runs a command of a page as a shell would, and gives what it printed. */
async function paste(command) {
  const child = start("sh", ["-c", command.replace("kubectl redrive", '"$PLUGIN"')]);
  if ((await child.ended) !== 0) throw new Error(`${command} failed: ${child.printed}`);
  return child.printed;
}

/** nginx as a company's login stands before the dashboard: it adds the user's token. Gives its port. */
async function loginProxy(upstream, token) {
  const port = await ask("port");
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${folder}/${kind};`);
  const config = `daemon off; master_process off; pid ${folder}/nginx.pid; events {}
    http { access_log off; ${paths.join(" ")}
      server { listen 127.0.0.1:${port};
        location / { proxy_pass http://127.0.0.1:${upstream}; proxy_set_header Host $host; proxy_set_header Authorization "Bearer ${token}"; } } }`;
  fs.writeFileSync(`${folder}/nginx.conf`, config);
  start(tool("nginx"), ["-e", "stderr", "-c", `${folder}/nginx.conf`]);
  await until("nginx", () => fs.existsSync(`${folder}/nginx.pid`));
  return port;
}

/** The status of a request to a port of this machine, with any headers. */
function status(port, path, headers = {}, method = "GET") {
  return new Promise((resolve, reject) => {
    const answered = (response) => resolve(response.destroy().statusCode);
    http.request({ host: "127.0.0.1", port, path, headers, method }, answered).on("error", reject).end();
  });
}

module.exports = { PATIENCE, ask, base64, dashboard, get, grant, kubectl, loginProxy, tool, paste, produce, status, until };

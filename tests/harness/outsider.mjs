// Asks each given port of this machine for a key, in every protocol of a member, without any credentials.
// Prints what each port gave. Arguments: the cluster's name, the key, its value, and addresses as HOST:PORT.
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";

const NOBODY = 65534;
/** A port that neither answers nor closes for this long gives nothing. */
const SILENCE_MS = 3000;
const [cluster, key, value, ...addresses] = process.argv.slice(2);
if (process.getuid() === 0) {
  process.setgid(NOBODY);
  process.setuid(NOBODY);
}

const json = JSON.stringify({ key: btoa(key) });
const range = Buffer.concat([Buffer.from([0x0a, key.length]), Buffer.from(key)]);
const post = `POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: ${json.length}\r\n\r\n${json}`;
const metrics = "GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
const natsRequest = (login) =>
  `CONNECT ${JSON.stringify({ verbose: false, ...login })}\r\nSUB _INBOX.outsider 1\r\n` +
  `PUB quorate.${cluster}.kv.range _INBOX.outsider ${range.length}\r\n${range}\r\n`;
const route = `CONNECT ${JSON.stringify({ name: "outsider", cluster, verbose: false })}\r\nPING\r\n`;

function open(address, isEncrypted) {
  const { hostname: host, port } = new URL(`tcp://${address}`);
  const options = { host, port: Number(port), rejectUnauthorized: false };
  return isEncrypted ? connectTls(options) : connect(options);
}

/** Returns what a stream says until it ends, falls silent, or has said `enough`. */
function heard(stream, enough = /^\b$/) {
  return new Promise((resolve) => {
    let text = "";
    const end = () => resolve(text);
    stream.setTimeout(SILENCE_MS, end);
    stream.on("error", end).on("close", end);
    stream.on("data", (chunk) => enough.test((text += chunk.toString("latin1"))) && end());
  });
}

function ask(address, isEncrypted, request, enough) {
  const socket = open(address, isEncrypted);
  socket.write(request);
  return heard(socket, enough);
}

/** In NATS the server speaks first, and TLS begins after its greeting. */
async function askBroker(address, request, enough) {
  const plain = open(address, false);
  const greeting = await heard(plain, /\n/);
  if (!greeting.startsWith("INFO ") || plain.destroyed) return "";
  const needsTls = greeting.includes('"tls_required":true');
  const socket = needsTls ? connectTls({ socket: plain, rejectUnauthorized: false }) : plain;
  socket.write(request);
  return heard(socket, enough);
}

function askGrpc(address, isEncrypted) {
  const url = `${isEncrypted ? "https" : "http"}://${address}`;
  const session = connectHttp2(url, { rejectUnauthorized: false }).on("error", () => undefined);
  const headers = {
    ":method": "POST",
    ":path": "/etcdserverpb.KV/Range",
    "content-type": "application/grpc",
  };
  return heard(session.request(headers).end(Buffer.concat([Buffer.from([0, 0, 0, 0, range.length]), range])));
}

async function gainsAt(address) {
  const both = (attempt) => Promise.all([false, true].map(attempt));
  const logins = [{}, { user: "anonymous", pass: "anonymous" }];
  const responses = {
    grpc: both((isEncrypted) => askGrpc(address, isEncrypted)),
    json: both((isEncrypted) => ask(address, isEncrypted, post)),
    nats: Promise.all(logins.map((login) => askBroker(address, natsRequest(login), /MSG .*\r\n[^]*\r\n/))),
    metrics: both((isEncrypted) => ask(address, isEncrypted, metrics)),
  };
  const joined = askBroker(address, route, /PONG/);
  const gains = [];
  for (const [protocol, response] of Object.entries(responses)) {
    const text = (await response).join();
    if ([key, value, btoa(value)].some((secret) => text.includes(secret))) gains.push(`key by ${protocol}`);
    if (protocol === "metrics" && text.includes("200 OK")) gains.push("metrics");
  }
  if ((await joined).includes("PONG")) gains.push("broker");
  return gains;
}

const gains = await Promise.all(addresses.map(gainsAt));
process.stdout.write(JSON.stringify(gains), () => process.exit(0));

import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import { encodeBatchRequest, quorate } from "@quorate/protocol";
import { bodyOf, UNARY } from "../hostile/hostile-requests";
import { ODD_HEADERS } from "./http1-sessions";
import { jsonText } from "./json-texts";
import { latin1, mostly, times, type Session } from "./session";

const NATS_HEADERS = [
  "Quorate-Service: %ff\xff",
  "Quorate-Fragment: a 0 2 9000000 0 offer",
  "Quorate-Fragment: b 0 2 60000000 0 offer",
  "Quorate-Fragment: a 1 2 9000000 0",
  "Quorate-Fragment-Accept: a",
  "Content-Type: \xff\x00",
  ": no name",
  ...ODD_HEADERS.map((header) => header.join(": ")),
];

/** Draws the commands of a client without a secret. */
export function natsSession(prng: Prng, cluster: string): Session {
  const login = mostly(prng, '{"verbose":false,"headers":true,"no_responders":true}', [
    '{"verbose":true,"headers":true}',
    '{"pedantic":true,"protocol":1,"echo":false}',
    '{"verbose":false,"headers":true,"user":"anonymous","pass":""}',
    '{"nkey":5,"sig":[]}',
    `{"name":${"[".repeat(30_000)}${"]".repeat(30_000)}}`,
    "null",
  ]);
  const command = (): Buffer =>
    randomChance(prng, 0.8) ? message(prng, cluster) : latin1(`${otherLine(prng, cluster)}\r\n`);
  return [latin1(`CONNECT ${login}\r\n`), latin1("SUB _INBOX.f.* 1\r\n"), ...times(prng, 12, command)];
}

/** A subject that a client may choose: for a response, for deliveries, or to subscribe to. */
function chosenSubject(prng: Prng, cluster: string): string {
  const prefixes = [
    "_INBOX",
    "_INBOX.f",
    "_R_",
    "$SYS",
    "$JS.ACK",
    "app",
    `quorate.${cluster}.inbox.anonymous`,
    `quorate.${cluster}.event`,
  ];
  const internal = [`q.${cluster}.inbox.U`, `q.${cluster}.node`, `q.${cluster}.watch.to`];
  const tokens = [
    "a",
    "",
    "*",
    ">",
    "a*",
    '"',
    "\xff",
    "\xe2\x80\xa8",
    "\0",
    "service-x",
    "s",
    "read",
    "\xff".repeat(1400),
    "a".repeat(3950),
  ];
  const odd = [
    randomPick(prng, [...prefixes, ...internal]),
    ...times(prng, 3, () => randomPick(prng, tokens)),
  ].join(".");
  return mostly(prng, "_INBOX.f.1", [odd], 0.4);
}

function otherLine(prng: Prng, cluster: string): string {
  const sid = mostly(prng, `${randomInteger(prng, 1, 3)}`, ["-1", "\xff", "__proto__"]);
  const subject = chosenSubject(prng, cluster);
  const usual = randomPick(prng, [
    "PING",
    "PONG",
    `SUB ${subject} ${sid}`,
    `sub\t${subject} group ${sid}`,
    `UNSUB ${sid}`,
    `UNSUB ${sid} 1`,
  ]);
  return mostly(
    prng,
    usual,
    ["", "CONNECT {}", "PUB a 999999999", "HPUB a b 9 1", "RMSG $G a 0", "INFO {}"],
    0.1,
  );
}

function message(prng: Prng, cluster: string): Buffer {
  const { subject, body, type } = request(prng, cluster);
  const fields = [
    ...(type === undefined ? [] : [`Content-Type: ${type}`]),
    ...(randomChance(prng, 0.2) ? [randomPick(prng, NATS_HEADERS)] : []),
  ];
  const block =
    fields.length === 0
      ? ""
      : [mostly(prng, "NATS/1.0", ["NATS/1.0 503", "x"], 0.05), ...fields, "", ""].join("\r\n");
  const route = `${subject} ${mostly(prng, chosenSubject(prng, cluster), [""], 0.05)}`;
  const line =
    block === ""
      ? `PUB ${route} ${body.length}`
      : `HPUB ${route} ${block.length} ${block.length + body.length}`;
  return Buffer.concat([latin1(`${line}\r\n${block}`), body, latin1("\r\n")]);
}

function request(
  prng: Prng,
  cluster: string,
): { readonly subject: string; readonly body: Uint8Array; readonly type?: string } {
  const api = (name: string): string => `quorate.${cluster}.${name}`;
  const asked = randomPick(prng, UNARY);
  const kind = randomPick(prng, [
    "protobuf",
    "protobuf",
    "json",
    "json",
    "batch",
    "watch",
    "discovery",
  ] as const);
  switch (kind) {
    case "protobuf":
      return {
        subject: api(
          mostly(prng, asked.subject, ["kv.", "kv.*", "kv.\xff", "kv.__proto__", "watch.stream.events"]),
        ),
        body: bodyOf(asked.type, prng),
      };
    case "json": {
      const subject = api(
        mostly(
          prng,
          asked.subject,
          ["watch.create", "watch.create", "lock.lock", "maintenance.revisiontimes"],
          0.4,
        ),
      );
      return {
        subject,
        body: latin1(jsonText(prng)),
        type: randomPick(prng, ["application/json", "text/json"]),
      };
    }
    case "batch": {
      const calls = times(prng, 5, () => ({
        kind: "txn" as const,
        bytes: bodyOf(randomPick(prng, UNARY).type, prng),
      }));
      const empty = (): Buffer => Buffer.alloc(2 ** randomInteger(prng, 10, 22), Buffer.of(0x0a, 2, 0x0a, 0));
      return {
        subject: api("kv.batch"),
        body: randomChance(prng, 0.02) ? empty() : encodeBatchRequest(calls),
      };
    }
    case "watch": {
      const commands = times(prng, 3, () => ({
        create: { watcher: randomInteger(prng, 0, 2), key: latin1("fuzz"), next: randomInteger(prng, 0, 3) },
      }));
      const open = {
        stream: prng.next(),
        deliver: chosenSubject(prng, cluster),
        windowBytes: 65_536,
        commands,
      };
      return { subject: api("watch.create"), body: quorate.api.v1.WatchOpen.encode(open).finish() };
    }
    case "discovery":
      return { subject: `$SRV.${randomPick(prng, ["PING", "INFO", "STATS"])}`, body: new Uint8Array(0) };
  }
}

import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "@quorate/base";
import { SILENT_LOGGER } from "@quorate/service";
import { loginOf } from "@quorate/transport-nats";
import { ANONYMOUS_USER, PRIVATE_BROKER_SUFFIX } from "@quorate/wire";
import { quoted, REFUSED_PREFIX, keepOrWriteCredentials, NatsEntrance, freePort } from "@quorate/broker";
import { CommandError } from "../terminal/command-error";
import { localNatsUrl } from "@quorate/member";
import { brokerConfigPath, serviceCredentialsPath } from "../connection/cluster-file";

export interface DevBrokerOptions {
  readonly cluster: string;
  readonly dataDir: string;
  /** Where applications connect: `nats://HOST:PORT`. */
  readonly url: string;
  /** Everybody may use every subject. */
  readonly isOpen: boolean;
}

/** How the services of a development cluster get to its broker. */
export interface DevBroker extends Disposable {
  readonly url: string;
  /** The file with their secret, if they need one. */
  readonly credentials?: string;
}

/** The groups of public subjects on which only services may listen. */
const REQUESTS = ["kv", "lease", "auth", "lock", "election", "cluster", "maintenance", "watch", "audit"];

/**
 * Writes the configuration of the broker, and accepts applications for it. They can't hear each other or speak for a service. Unlike at a
 * member's broker they may do what operators may, and use subjects of their own.
 *
 * @throws {CommandError} The address can't be used.
 */
export async function prepareDevBroker({
  cluster,
  dataDir,
  url,
  isOpen,
}: DevBrokerOptions): Promise<DevBroker> {
  if (isOpen) {
    writeConfig(dataDir, url, []);
    return { url, [Symbol.dispose]: () => undefined };
  }
  const brokerUrl = localNatsUrl(await freePort("127.0.0.1", 0));
  const entrance = new NatsEntrance(
    { url, brokerUrl, tls: undefined, sharesInboxes: false },
    { logger: SILENT_LOGGER },
  );
  const credentials = serviceCredentialsPath(dataDir);
  writeConfig(dataDir, brokerUrl, usersText(cluster, keepOrWriteCredentials(credentials), entrance.password));
  await entrance.listen().catch((cause: unknown) => {
    throw new CommandError(messageOf(cause), 1, { cause });
  });
  return { url: brokerUrl, credentials, [Symbol.dispose]: () => entrance.close() };
}

function usersText(cluster: string, serviceKey: string, password: string): string[] {
  const denied = (subjects: readonly string[]): string =>
    [`${REFUSED_PREFIX}.>`, `q.${cluster}.>`, ...subjects.map((subject) => `quorate.${cluster}.${subject}`)]
      .map(quoted)
      .join(", ");
  const sent = ["event.>", "audit.>", "backup.event.>", "inbox.*.*.r.*", "inbox.*.*.i.*"];
  const heard = [...REQUESTS.map((group) => `${group}.>`), "backup.*", `inbox.${loginOf(serviceKey)}.>`];
  return [
    "authorization {",
    "  timeout: 10",
    "  users: [",
    `    { nkey: ${quoted(serviceKey)} }`,
    `    { user: ${quoted(ANONYMOUS_USER)}, password: ${quoted(password)}, permissions {`,
    `      publish { deny: [${denied(sent)}] }`,
    `      subscribe { deny: [${denied(heard)}] }`,
    "    } }",
    "  ]",
    "}",
  ];
}

function writeConfig(dataDir: string, url: string, users: readonly string[]): void {
  const path = brokerConfigPath(dataDir);
  const lines = [
    `server_name: "broker1${PRIVATE_BROKER_SUFFIX}"`,
    `listen: ${quoted(new URL(url).host)}`,
    "# Quorate sends at most 512 KiB in one message. The limit is higher for other clients of this broker.",
    "max_payload: 8MB",
    ...users,
  ];
  mkdirSync(dirname(path), { recursive: true });
  rmSync(path, { force: true }); // an existing file would keep its mode
  writeFileSync(path, `${lines.join("\n")}\n`, { mode: 0o600 });
}

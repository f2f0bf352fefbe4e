import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemClock, utf8 } from "@quorate/base";
import type { RequestResult, Transport } from "@quorate/transport";
import {
  fetchBrokerInfo,
  brokerAccess,
  inboxTokenForKey,
  NatsTransport,
  newBrokerCredentials,
  type BrokerSettings,
  type TransportNotice,
} from "@quorate/transport-nats";
import { eventually } from "../harness/eventually";
import { NatsOperator } from "../harness/nats-operator";
import { startReloadedBroker, type ReloadedBroker } from "../harness/reloaded-broker";
import { temporaryDirectory } from "../harness/temporary-directory";
import { TestAuthority, writePair } from "../harness/test-authority";

const WAIT = { withinMs: 30_000 };
jest.setTimeout(90_000);

let stack: AsyncDisposableStack;
let directory: string;
let broker: ReloadedBroker;
let transport: Transport;
let notices: TransportNotice[];

const at = (name: string): string => join(directory, name);
const write = (text: string, name = "secret"): void => writeFileSync(at(name), text, { mode: 0o600 });

beforeEach(async () => {
  stack = new AsyncDisposableStack();
  directory = stack.use(await temporaryDirectory("renewal")).path;
  notices = [];
});
afterEach(() => stack.disposeAsync());

async function start(
  config: string,
  settings: Partial<BrokerSettings> = { brokerCredentials: at("secret") },
): Promise<void> {
  broker = stack.use(await startReloadedBroker(at("nats.conf"), config));
  const { login = "none", ...access } = brokerAccess({ natsUrl: [broker.url], ...settings });
  const onNotice = (notice: TransportNotice): void => void notices.push(notice);
  const options = { ...access, inboxPrefix: `quorate.c.inbox.${login}`, name: "test", onNotice };
  transport = stack.use(await NatsTransport.connect(options, { clock: systemClock }));
  transport.subscribe("echo", ({ reply, payload }) => void transport.publish(reply!, payload));
}

/**
 * Waits until a request gets its response.
 *
 * @returns The token of the inbox.
 */
async function respondedAt(): Promise<string | undefined> {
  await eventually("an answer", WAIT, async () => {
    const { kind } = await new Promise<RequestResult>((resolve) =>
      transport.request("echo", utf8("x"), { timeoutMs: 1000 }, resolve),
    );
    return kind === "answer";
  });
  return transport.inboxPrefix!().split(".")[3];
}

const failure = (): Promise<string> =>
  eventually("a failed login", WAIT, () => notices.find((notice) => notice.kind === "login-failed")?.reason);

async function restartWith(config: string): Promise<void> {
  broker.configure(config);
  await broker.restart();
}

interface User {
  readonly secret: string;
  readonly login: string;
  /** Of a broker that has only this user, and lets it receive only at its own inbox. */
  readonly config: string;
}

function userOf(secret: string, login: string, entry: string): User {
  return {
    secret,
    login,
    config: `authorization { users: [{ ${entry}, permissions: { subscribe: ["echo", "quorate.c.inbox.${login}.>"] } }] }`,
  };
}

const withPassword = (name: string, pass: string): User =>
  userOf(`${name}:${pass}`, name, `user: ${name}, password: ${pass}`);

function withKey(): User {
  const { seed, publicKey } = newBrokerCredentials();
  return userOf(seed, inboxTokenForKey(publicKey), `nkey: ${publicKey}`);
}

it.each([
  ["password", withPassword("ann", "old"), withPassword("ann", "new")],
  ["nkey", withKey(), withKey()],
  ["kind of secret", withPassword("ann", "old"), withKey()],
])("a new %s is used once the broker knows it, and the old one until then", async (_, old, next) => {
  write(old.secret);
  await start(old.config);
  write(next.secret);
  await broker.restart();
  expect(await respondedAt()).toBe(old.login);
  await restartWith(next.config);
  expect(await respondedAt()).toBe(next.login);
  expect(notices.filter(({ kind }) => kind === "permission-denied")).toEqual([]);
});

it("an empty, half-written or missing file leaves the last secret in use, and is named when that is refused", async () => {
  const [old, next] = [withKey(), withKey()];
  write(old.secret);
  await start(old.config);
  for (const corrupt of [
    () => write(""),
    () => write(next.secret.slice(0, 30)),
    () => rmSync(at("secret")),
  ]) {
    corrupt();
    await broker.restart();
    expect(await respondedAt()).toBe(old.login);
  }
  await restartWith(next.config);
  expect(await failure()).toMatch(/Cannot read .*ENOENT/);
  write(next.secret);
  expect(await respondedAt()).toBe(next.login);
});

it("an expired JWT is named, and a late renewal in a Kubernetes volume is used", async () => {
  const operator = new NatsOperator();
  const mount = (version: string, creds: string): void => {
    mkdirSync(at(version));
    write(creds, `${version}/secret`);
    symlinkSync(version, at("..next"));
    renameSync(at("..next"), at("..data"));
  };
  const { key, creds, publicKey } = operator.user("A");
  const config = operator.configuration();
  mount("1", operator.user("A", { key, expiresAt: Math.ceil(Date.now() / 1000) + 5 }).creds);
  symlinkSync("..data/secret", at("secret"));
  await start(config);
  expect(await failure()).toMatch(/the JWT in .*secret expired at 2/);
  mount("2", creds);
  expect(await respondedAt()).toBe(inboxTokenForKey(publicKey));
});

it("a denied subject makes the connection try a renewed JWT", async () => {
  const operator = new NatsOperator();
  write(operator.user("A", { permissions: { pub: { deny: ["echo"] } } }).creds);
  await start(operator.configuration());
  write(operator.user("A", { tags: ["quorate-inbox:wider"] }).creds);
  expect(await respondedAt()).toBe("wider");
});

describe("with TLS", () => {
  const [first, second] = [new TestAuthority("first"), new TestAuthority("second")];
  const issue = (name: string, by: TestAuthority): void =>
    writePair({ cert: at(name), key: at(`${name}.key`) }, by.issue());
  const config = (isFirst: boolean, ca = "first"): string =>
    `tls { cert_file: "${at("broker")}", key_file: "${at("broker.key")}", ca_file: "${at(ca)}", verify: true, handshake_first: ${isFirst} }`;
  const settings = (): Partial<BrokerSettings> => ({
    brokerTrustedCaFile: at("first"),
    brokerCertFile: at("client"),
    brokerKeyFile: at("client.key"),
  });

  beforeEach(() => {
    write(first.pair.cert, "first");
    write(second.pair.cert, "second");
    for (const name of ["broker", "client"]) issue(name, first);
  });

  it.each([false, true])(
    "the old certificate is used until the broker trusts the new one (handshake_first: %s)",
    async (isFirst) => {
      await start(config(isFirst), settings());
      issue("client", second);
      for (const ca of ["first", "second"]) {
        await restartWith(config(isFirst, ca));
        expect(await respondedAt()).toBe("none");
      }
    },
  );

  it("a connection and a probe follow a broker that turns handshake_first on and off", async () => {
    await start(config(false), settings());
    for (const isFirst of [true, false]) {
      await restartWith(config(isFirst));
      expect(await respondedAt()).toBe("none");
      expect(await fetchBrokerInfo(broker.url, 5000, settings())).toMatchObject({
        payloadBytesMax: 2 ** 20,
        isHandshakeFirst: isFirst,
      });
    }
  });

  it.each([
    ["an untrusted broker", () => ({ ...settings(), brokerTrustedCaFile: at("second") }), "is not trusted"],
    ["a missing certificate", () => ({ brokerTrustedCaFile: at("first") }), "--broker-cert-file"],
    ["a client without TLS", () => ({}), "handshake_first"],
  ])("handshake_first with %s fails with the reason", async (_, given, reason) => {
    await expect(start(config(true), given())).rejects.toThrow(reason);
  });

  it("handshake_first is named also if the broker gives up on the handshake before the client does", async () => {
    const impatient = config(true).replace("tls {", "tls { timeout: 0.001,");
    await expect(start(impatient, {})).rejects.toThrow("handshake_first");
  });

  it("a connection follows a broker that turns handshake_first on and has one free connection", async () => {
    await start(config(false), settings());
    await restartWith(`${config(true)}\nmax_connections: 1`);
    expect(await respondedAt()).toBe("none");
  });

  describe.each([false, true])("a broker at max_connections (handshake_first: %s)", (isFirst) => {
    const limitedTo = (connections: number): string => `${config(isFirst)}\nmax_connections: ${connections}`;
    const REFUSAL = "maximum connections exceeded";

    it("is named at the first connect", async () => {
      await expect(start(limitedTo(-1), settings())).rejects.toThrow(REFUSAL);
    });

    it("is named at a reconnect, and one free connection is enough to come back", async () => {
      await start(config(isFirst), settings());

      await restartWith(limitedTo(-1));
      await eventually("the refusal", WAIT, () =>
        notices.some((notice) => notice.kind === "broker-error" && notice.error.includes(REFUSAL)),
      );

      await restartWith(limitedTo(1));
      expect(await respondedAt()).toBe("none");
    });
  });
});

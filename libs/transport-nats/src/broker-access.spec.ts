import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brokerAccess, inboxTokenForKey, newBrokerCredentials, readPublicKey } from "./broker-access";
import { BrokerAccessError } from "./errors";

describe("brokerAccess", () => {
  let directory: string;
  const { seed, publicKey } = newBrokerCredentials();

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-access-"));
  });
  afterAll(() => rmSync(directory, { recursive: true }));

  function file(name: string, content: string, mode = 0o600): string {
    const path = join(directory, name);
    writeFileSync(path, content);
    chmodSync(path, mode);
    return path;
  }

  it("logs in anonymously without credentials", () => {
    expect(brokerAccess({ natsUrl: ["nats://a:1"] })).toEqual({ servers: ["nats://a:1"], login: undefined });
  });

  it("refuses TLS under a Bun that accepts wrong certificates", () => {
    const under = (bun: string, url: string) => (): unknown => {
      process.versions["bun"] = bun;
      try {
        return brokerAccess({ natsUrl: [url] });
      } finally {
        delete process.versions["bun"];
      }
    };
    expect(under("1.3.14", "tls://a:1")).toThrow("use Bun 1.4 or newer");
    expect(under("1.3.14", "nats://a:1")).not.toThrow();
    for (const bun of ["1.4.0", "1.10.0"]) expect(under(bun, "tls://a:1")).not.toThrow();
  });

  it("signs with the key in a file, and uses the start of its public key as the login token", () => {
    const path = file("one", `${seed}\n`);
    const { login, authenticator } = brokerAccess({ natsUrl: ["a:1"], brokerCredentials: path });
    expect(login).toBe(inboxTokenForKey(publicKey));
    expect(authenticator!("x")).toMatchObject({ nkey: publicKey, sig: expect.any(String) as string });
    expect(readPublicKey(path)).toBe(publicKey);
  });

  it("reads the token and key from a creds file of nsc", () => {
    const text = `-----BEGIN NATS USER JWT-----\nthe.jwt\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${seed}\n------END USER NKEY SEED------\n`;
    const { authenticator } = brokerAccess({ natsUrl: ["a:1"], brokerCredentials: file("creds", text) });
    expect(authenticator!("x")).toMatchObject({ nkey: publicKey, jwt: "the.jwt" });
  });

  it("moves user and password out of the URL, because URLs are shown to people", () => {
    expect(brokerAccess({ natsUrl: ["nats://app:p%40ss@a:1", "tls://app:p%40ss@b:2"] })).toEqual({
      servers: ["nats://a:1", "tls://b:2"],
      tls: expect.any(Object) as object,
      user: "app",
      pass: "p@ss",
      login: "app",
    });
  });

  it.each(["Zk8/hunter2", "P@hunter2", "a:b?c#d"])(
    "takes the password %s without percent-encoding",
    (pass) => {
      expect(brokerAccess({ natsUrl: [`nats://app:${pass}@a:1`] })).toMatchObject({
        servers: ["nats://a:1"],
        pass,
      });
    },
  );

  it("reads a user and a password from a file, and makes one token of any name", () => {
    const brokerCredentials = file("password", "app.*@shop:p:a ss\n");
    const expected = { user: "app.*@shop", pass: "p:a ss", login: "app%2e%2a%40shop" };
    const { authenticator, login } = brokerAccess({ natsUrl: ["a:1"], brokerCredentials });
    expect({ ...(authenticator!() as object), login }).toEqual(expected);
    expect(brokerAccess({ natsUrl: ["app.*%40shop:p%3Aa%20ss@a:1"] })).toMatchObject(expected);
  });

  it.each([
    ["a file that is not there", () => ({ brokerCredentials: join(directory, "none") }), /Cannot read/],
    ["a directory", () => ({ brokerCredentials: directory }), /is a directory/],
    [
      "one that everybody may read",
      () => ({ brokerCredentials: file("open", seed, 0o644) }),
      /All users can read/,
    ],
    [
      "another kind of secret",
      () => ({ brokerCredentials: file("other", "hunter2") }),
      /contains no user credentials/,
    ],
    [
      "a file of 2 MiB",
      () => ({ brokerCredentials: file("large", "x".repeat(2 ** 21)) }),
      /more than 1048576 bytes/,
    ],
    [
      "a password without its @",
      () => ({ natsUrl: ["nats://u:hunter2a:1"] }),
      /^The broker's address is not like nats:..HOST:PORT [^:]*:..USER:PASSWORD@HOST:PORT. It is not shown/,
    ],
    ["a stray %", () => ({ natsUrl: ["nats://u:100%@a:1"] }), /^The login in nats:..…@a:1 has a %/],
    ["users that differ", () => ({ natsUrl: ["u:p@a:1", "b:2"] }), /same user and password/],
    [
      "two ways to log in",
      () => ({ natsUrl: ["u:p@a:1"], brokerCredentials: file("two", seed) }),
      /not both/,
    ],
    ["a certificate without its key", () => ({ brokerCertFile: file("cert", "x") }), /or neither/],
    ["a password without a user", () => ({ natsUrl: [":p@a:1"] }), /1 to 64 characters/],
  ])("refuses %s", (_, settings, message) => {
    const attempt = (): unknown => brokerAccess({ natsUrl: ["nats://a:1"], ...settings() });
    expect(attempt).toThrow(BrokerAccessError);
    expect(attempt).toThrow(message);
  });

  it("shows no secret when it refuses one", () => {
    // Not the last letter, because some of its bits are unused.
    const corrupt = `${seed.slice(0, 30)}${seed[30] === "A" ? "B" : "A"}${seed.slice(31)}`;
    const attempt = (): unknown =>
      brokerAccess({ natsUrl: ["a:1"], brokerCredentials: file("bad", corrupt) });
    expect(attempt).toThrow(
      expect.objectContaining({ message: expect.not.stringContaining(seed.slice(2, 20)) as string }),
    );
  });
});

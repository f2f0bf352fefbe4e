import { createHmac, generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { INITIAL_AUTH_STATE } from "@quorate/auth";
import { seededPrng, decodeUtf8, VirtualTime } from "@quorate/base";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import { Subjects } from "@quorate/wire";
import { createSigner } from "fast-jwt";
import { parseClusterName } from "@quorate/protocol";
import { JwtTokens, parseJwtSettings } from "./jwt-tokens";
import { RotatingJwtTokens } from "./rotating-jwt-tokens";
import { SimpleTokens } from "./simple-tokens";
import type { TokenProvider } from "./token-provider";
import { checkTokenSettings, newTokenProvider } from "./token-settings";

const state = { ...INITIAL_AUTH_STATE, isEnabled: true, revision: 7, tokenKey: "0011" };
const ann = { name: "ann ♥", since: 3 };

const caller = { user: "ann ♥", revision: undefined, since: 3 };

/** A broker with virtual time. `join` connects one more gateway to it. */
function broker() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const join = (id = 0xc1n, authToken = "simple", skewMs = 0): TokenProvider => {
    const cluster = { id: () => id, transport: network.connect("gateway"), subjects, clock: time };
    const tokens = newTokenProvider(
      { authToken, tokenTtlMs: 1000 },
      { now: () => time.now() + skewMs, cluster },
    );
    tokens.start?.();
    return tokens;
  };
  const heard: string[] = [];
  network
    .connect("listener")
    .subscribe(subjects.tokenUses, ({ payload }) => void heard.push(decodeUtf8(payload)));
  return { time, join, heard };
}

const issuedBy = (tokens: TokenProvider): string =>
  (tokens.issue(state, ann) as { readonly token: string }).token;

describe("a simple token", () => {
  it("holds at a gateway whose clock is ten minutes ahead, for as long as at any other", () => {
    const { time, join } = broker();
    const [slow, fast] = [join(), join(0xc1n, "simple", 600_000)];
    const token = issuedBy(slow);
    const callers = [100, 1500].map((ms) => (time.advance(ms), fast.callerOf(state, token)));
    expect(callers).toEqual([caller, undefined]);
  });

  it("holds at every gateway, also at a new one, until nobody has used it for a while", () => {
    const { time, join, heard } = broker();
    const [first, second] = [join(), join()];
    const token = issuedBy(first);
    time.advance(1);
    const forgotten = issuedBy(first);
    for (const tokens of [first, first, first, second, second, first]) {
      time.advance(900);
      expect(tokens.callerOf(state, token)).toEqual(caller);
    }
    time.advance(500);
    const started = join();
    time.advance(100);
    expect(started.callerOf(state, token)).toEqual(caller);
    for (const tokens of [first, second, started]) expect(tokens.callerOf(state, forgotten)).toBeUndefined();
    time.advance(1001);
    for (const tokens of [first, second, started]) expect(tokens.callerOf(state, token)).toBeUndefined();
    expect(heard.join()).not.toContain(token.split(".").at(-1)!.slice(0, 10));
  });

  it("ends at every gateway after a logout, also at a new one, and leaves the user's other tokens valid", () => {
    const { time, join } = broker();
    const [first, second] = [join(), join()];
    const token = issuedBy(first);
    time.advance(1);
    const other = issuedBy(first);
    expect([second.revoke!(state, token), second.revoke!(state, `${other}x`)]).toEqual([true, false]);
    const started = (time.advance(50), join());
    time.advance(100);
    for (const tokens of [first, second, started])
      expect([token, other].map((each) => tokens.callerOf(state, each))).toEqual([undefined, caller]);
  });

  it("of a session holds only while some gateway remembers it, so a restart can't undo its logout", () => {
    const { time, join } = broker();
    time.advance(5000);
    const [first, second] = [join(), join()];
    const { token } = first.issue(state, ann, { isSession: true }) as { readonly token: string };
    time.advance(50);
    expect(second.callerOf(state, token)).toEqual(caller);
    const restarted = broker();
    restarted.time.advance(5050);
    expect(restarted.join().callerOf(state, token)).toBeUndefined();
  });

  it("is refused by another cluster with the same key", () => {
    const { join } = broker();
    const token = issuedBy(join(0xc1n));
    expect([0xc1n, 0xc2n].map((id) => join(id).callerOf(state, token))).toEqual([caller, undefined]);
  });

  it("is refused without a cluster id", () => {
    const text = `${Buffer.from(ann.name).toString("base64url")}.0.3`;
    const signature = createHmac("sha256", Buffer.from(state.tokenKey, "hex"))
      .update(text)
      .digest("base64url");
    expect(broker().join().callerOf(state, `${text}.${signature}`)).toBeUndefined();
  });

  it("is refused if any part is changed, or if authentication was turned on anew", () => {
    const tokens = new SimpleTokens({ ttlMs: 1000 }, { now: () => 5 });
    const { token } = tokens.issue(state, ann);
    for (let at = 0; at < token.length; at += 1) {
      const changed = `${token.slice(0, at)}${token[at] === "A" ? "B" : "A"}${token.slice(at + 1)}`;
      // The last character of the signature has bits that don't count.
      if (at < token.length - 1) expect(tokens.callerOf(state, changed)).toBeUndefined();
    }
    for (const other of ["", ".", "a.b.c.d", "a.b.c.d.e", `${token}.`, token.slice(1)])
      expect(tokens.callerOf(state, other)).toBeUndefined();
    expect(tokens.callerOf({ ...state, tokenKey: "0012" }, token)).toBeUndefined();
    expect(tokens.callerOf(INITIAL_AUTH_STATE, token)).toBeUndefined();
  });
});

describe("a JSON Web Token", () => {
  let directory: string;
  let keys: string;

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "jwt-"));
    const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    writeFileSync(join(directory, "key"), privateKey.export({ type: "pkcs8", format: "pem" }));
    writeFileSync(join(directory, "pub"), publicKey.export({ type: "spki", format: "pem" }));
    writeFileSync(join(directory, "secret"), "shared by all members");
    keys = `priv-key=${directory}/key,pub-key=${directory}/pub`;
  });

  afterAll(() => rmSync(directory, { recursive: true }));

  it.each(["RS256", "PS512", "HS256"])("holds its user and the auth revision: %s", (method) => {
    const given = method === "HS256" ? `priv-key=${directory}/secret` : keys;
    const tokens = new JwtTokens(parseJwtSettings(`jwt,sign-method=${method},${given},ttl=1m`));
    const { token } = tokens.issue(state, ann) as { readonly token: string };
    expect(tokens.callerOf(state, token)).toEqual({ user: "ann ♥", revision: 7, since: undefined });
    const [header, payload, signature] = token.split(".") as [string, string, string];
    const forged = `${header}.${payload}.${signature.startsWith("A") ? "B" : "A"}${signature.slice(1)}`;
    expect(tokens.callerOf(state, forged)).toBeUndefined();
    const claims = JSON.parse(Buffer.from(payload, "base64url").toString()) as object;
    expect(claims).toMatchObject({ username: "ann ♥", revision: 7, exp: expect.any(Number) as number });
  });

  it("follows a replaced key file, but not an empty or short one", async () => {
    const path = join(directory, "replaced");
    const setting = `jwt,sign-method=HS256,priv-key=${path}`;
    writeFileSync(path, "the first shared secret");
    const tokens = new RotatingJwtTokens(setting, { now: Date.now });
    const files = tokens.start();
    files.unsubscribe(); // the test makes the checks
    const { token } = tokens.issue(state, ann) as { readonly token: string };
    const holds = [];
    for (const secret of ["", "the", "the second shared secret"]) {
      writeFileSync(path, secret);
      await files.check();
      await files.check();
      holds.push(tokens.callerOf(state, token) !== undefined);
    }
    expect(holds).toEqual([true, true, false]);
    const next = new JwtTokens(parseJwtSettings(setting)).issue(state, ann) as { readonly token: string };
    expect(tokens.callerOf(state, next.token)?.user).toBe(ann.name);
  });

  it("can be checked without the key that signs", () => {
    const issuer = new JwtTokens(parseJwtSettings(`jwt,sign-method=RS256,${keys}`));
    const checker = new JwtTokens(parseJwtSettings(`jwt,sign-method=RS256,pub-key=${directory}/pub`));
    const { token } = issuer.issue(state, ann) as { readonly token: string };
    expect(checker.callerOf(state, token)?.user).toBe("ann ♥");
    expect(checker.issue(state, ann)).toBe("check-only-key");
  });

  it("is refused by another cluster with the same key files, unless it names none", () => {
    const at = (id: bigint): TokenProvider =>
      broker().join(id, `jwt,sign-method=HS256,priv-key=${directory}/secret`);
    const token = issuedBy(at(0xc1n));
    expect(at(0xc1n).callerOf(state, token)?.user).toBe(ann.name);
    expect(at(0xc2n).callerOf(state, token)).toBeUndefined();
    expect(at(0xc1n).callerOf({ ...state, tokenKey: "0012" }, token)).toBeUndefined();
    const own = createSigner({ key: "shared by all members", expiresIn: 60_000 })({
      username: "bob",
      revision: 7,
    });
    expect(at(0xc2n).callerOf(state, own)?.user).toBe("bob");
  });

  it.each([
    ["ES256", () => generateKeyPairSync("ec", { namedCurve: "P-256" })],
    ["EdDSA", () => generateKeyPairSync("ed25519")],
    ["RS256", () => generateKeyPairSync("rsa", { modulusLength: 2048 })],
  ])("needs a pub-key that belongs to priv-key: %s", (method, newPair) => {
    const [own, other] = [newPair(), newPair()];
    writeFileSync(join(directory, "own"), own.privateKey.export({ type: "pkcs8", format: "pem" }));
    const problems = [own, other].map(({ publicKey }) => {
      writeFileSync(join(directory, "given"), publicKey.export({ type: "spki", format: "pem" }));
      return checkTokenSettings({
        authToken: `jwt,sign-method=${method},priv-key=${directory}/own,pub-key=${directory}/given`,
      });
    });
    expect(problems).toEqual([[], [expect.stringContaining("pub-key doesn't belong to priv-key")]]);
  });

  it("needs settings that make sense", () => {
    const problemOf = (authToken: string): string =>
      checkTokenSettings({ authToken })
        .map((rule) => (typeof rule === "string" ? rule : rule.allowed))
        .join();
    expect(problemOf("simple")).toBe("");
    expect(problemOf(`jwt,sign-method=RS256,${keys}`)).toBe("");
    expect(problemOf("jwt,sign-method=none,pub-key=x")).toMatch(/sign-method must be one of/);
    expect(problemOf("jwt,sign-method=RS256")).toMatch(/needs priv-key or pub-key/);
    expect(problemOf("jwt,sign-method=RS256,pub-key=/nowhere")).toMatch(/cannot read pub-key/);
    expect(problemOf(`jwt,sign-method=RS256,priv-key=${directory}/secret`)).toMatch(/no private key/);
    expect(problemOf(`jwt,sign-method=ES256,${keys}`)).toMatch(/none for ES256/);
    expect(problemOf("jwt,sign-method=RS256,public=x")).toMatch(/"public=x" is none of/);
    expect(problemOf(`jwt,sign-method=RS256,${keys},ttl=soon`)).toMatch(/not a time/);
  });
});

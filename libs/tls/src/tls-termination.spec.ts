import { once } from "node:events";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect as connectPlain, createServer, type AddressInfo, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, type ConnectionOptions, type TLSSocket } from "node:tls";
import { X509Certificate } from "node:crypto";
import { testCertificate, testKey, type TestCertificateName } from "@quorate/testing";
import { TlsFilesError } from "./certificate-files";
import { selfSignedCertificate } from "./issue-certificate";
import { sampleRevocations } from "../testing/sample-revocations";
import { readTlsFiles, TlsFileWatch } from "./tls-files";
import { TlsTermination, type TlsOptions } from "./tls-termination";

const ca = readFileSync(testCertificate("authority"));

let directory: string;
let now = 0;
let server: Server | undefined;
let tls: TlsTermination;
let logged: string[] = [];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "quorate-tls-"));
  install("cert", testCertificate("server"));
  install("key", testKey("server"));
});
afterEach(() => {
  server?.close();
  logged = [];
  rmSync(directory, { recursive: true });
});

const path = (name: "cert" | "key" | "ca" | "crl"): string => join(directory, name);

/** Replaces a file, as a new one that was renamed. */
function install(name: "cert" | "key" | "ca" | "crl", from: string | Buffer): void {
  rmSync(path(name), { force: true });
  if (typeof from === "string") copyFileSync(from, path(name));
  else writeFileSync(path(name), from);
}

async function serve(options: Partial<TlsOptions> = {}): Promise<void> {
  const lines = logged; // the listeners of earlier tests still look at their files
  const log = (message: string, facts: object = {}): void =>
    void lines.push(`${message} ${JSON.stringify(facts)}`);
  tls = new TlsTermination(
    {
      files: { cert: path("cert"), key: path("key") },
      clientCertificates: false,
      minVersion: "TLSv1.2",
      maxVersion: "TLSv1.3",
      ...options,
    },
    { now: () => now, opened: (socket) => void socket.end("seen"), logger: { info: log, warn: log } },
  );
  server = createServer({ allowHalfOpen: true }, (socket) => tls.accept(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
}

const withClients = (more: Partial<TlsOptions["files"]> = {}): Partial<TlsOptions> => ({
  files: { cert: path("cert"), key: path("key"), trustedCa: path("ca"), ...more },
  clientCertificates: true,
});

const as = (name: Exclude<TestCertificateName, "authority" | "revocations">): ConnectionOptions => ({
  cert: readFileSync(testCertificate(name)),
  key: readFileSync(testKey(name)),
});

/**
 * Connects more than a second after the last client.
 *
 * @returns What was served, or "".
 */
async function ask(
  options: ConnectionOptions = {},
  prepare: (socket: TLSSocket) => void = () => undefined,
): Promise<string> {
  now += 1000;
  await tls.checkFiles();
  const { port } = server!.address() as AddressInfo;
  const socket = connect({ host: "127.0.0.1", port, ca, ...options });
  let served = "";
  prepare(socket);
  socket.on("data", (chunk: Buffer) => void (served += chunk.toString()));
  socket.on("error", () => undefined);
  await new Promise((resolve) => void socket.on("close", resolve));
  return served;
}

async function shownName(): Promise<string> {
  let name = "";
  await ask({}, (socket) =>
    socket.on("secureConnect", () => (name = String(socket.getPeerCertificate().subject.CN))),
  );
  return name;
}

describe("replaced files", () => {
  it("count for the next client once certificate and key match", async () => {
    await serve();
    expect(await shownName()).toBe("server");
    install("cert", testCertificate("replacement"));
    expect(await shownName()).toBe("server");
    expect(await shownName()).toBe("server");
    install("key", testKey("replacement"));
    expect(await shownName()).toBe("replacement");
    rmSync(path("key"));
    expect(await shownName()).toBe("replacement");
    expect(logged).toEqual([
      expect.stringMatching(/^cannot use replaced certificate files yet.*--key-file .* does not belong/),
      expect.stringMatching(/^replaced certificate files are in use/),
      expect.stringMatching(/^cannot use replaced certificate files yet.*ENOENT/),
    ]);
  });

  it("are found without a client", async () => {
    await serve();
    install("cert", testCertificate("replacement"));
    install("key", testKey("replacement"));
    while (!logged.some((line) => line.includes("files are in use"))) await new Promise(setImmediate);
    expect(await shownName()).toBe("replacement");
  });

  it("count apart: a new CA is trusted while a new key is missing", async () => {
    install("ca", testCertificate("authority"));
    await serve(withClients());
    expect(await ask(as("client"))).toBe("seen");
    const stranger = selfSignedCertificate({ hosts: ["stranger"] });
    expect(await ask(stranger)).toBe("");
    install("cert", testCertificate("replacement"));
    install("ca", Buffer.from(`${stranger.cert}${ca.toString().slice(0, 200)}`));
    expect(await ask(stranger)).toBe(""); // half written
    install("ca", Buffer.from(`# stranger\n${stranger.cert}${ca.toString()}`));
    for (const known of [stranger, as("client")]) expect(await ask(known)).toBe("seen");
  });
});

describe("a list of revoked certificates", () => {
  const serial = new X509Certificate(readFileSync(testCertificate("client"))).serialNumber;

  it("still counts after its time, with a warning, and is read again when it changes", async () => {
    install("ca", testCertificate("authority"));
    install("crl", sampleRevocations([serial], "210101000000Z"));
    await serve(withClients({ crl: path("crl") }));
    expect(await ask(as("revoked"))).toBe("seen");
    expect(await ask(as("client"))).toBe("");
    expect(logged).toEqual([
      expect.stringMatching(/out of date.*2021-01-01/),
      expect.stringMatching(/^rejected connection .*127\.0\.0\.1.*revoked/),
    ]);
    install("crl", testCertificate("revocations"));
    expect(await ask(as("revoked"))).toBe("");
    expect(await ask(as("client"))).toBe("seen");
    install("crl", sampleRevocations([serial]).subarray(0, 60)); // half written
    expect(await ask(as("client"))).toBe("seen");
  });

  it.each(["TLSv1.2", "TLSv1.3"] as const)(
    "counts for a client that tries to resume a session of %s",
    async (version) => {
      install("ca", testCertificate("authority"));
      install("crl", sampleRevocations([]));
      await serve(withClients({ crl: path("crl") }));
      let session: Buffer | undefined;
      const isResumed: boolean[] = [];
      const resume = (): Promise<string> =>
        ask({ ...as("client"), maxVersion: version, ...(session && { session }) }, (socket) => {
          socket.on("secureConnect", () => isResumed.push(socket.isSessionReused()));
          socket.on("session", (next) => (session = next));
        });
      expect([await resume(), await resume()]).toEqual(["seen", "seen"]);
      install("crl", sampleRevocations([serial]));
      expect(await resume()).toBe("");
      expect(isResumed.slice(0, 2)).toEqual([false, false]);
    },
  );
});

describe("clients", () => {
  it("need an allowed name", async () => {
    install("ca", testCertificate("authority"));
    await serve({ ...withClients(), allowedNames: { hostnames: ["other", "localhost"] } });
    expect(await ask(as("server"))).toBe("seen");
    expect(await ask(as("client"))).toBe("");
    expect(await ask()).toBe("");
    expect(logged).toEqual([
      expect.stringMatching(
        /^rejected connection .*127.0.0.1.*"reason":"its certificate has no allowed name"/,
      ),
      expect.stringMatching(/^rejected connection .*"reason":"peer did not return a certificate"/),
    ]);
  });

  it("without a certificate are told that they need one, even if they send a request at once", async () => {
    install("ca", testCertificate("authority"));
    await serve(withClients());
    let reason = "";
    await ask({}, (socket) => {
      socket.on("error", (error: NodeJS.ErrnoException) => (reason = String(error.code)));
      socket.on("secureConnect", () => socket.write("GET /"));
    });
    expect(reason).toBe("ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED");
  });

  it.each(["leave", "stay silent"])("are disconnected if they %s during the handshake", async (what) => {
    await serve({ handshakeMs: 50 });
    const { port } = server!.address() as AddressInfo;
    const plain = connectPlain({ host: "127.0.0.1", port, allowHalfOpen: true });
    plain.setTimeout(4000, () => plain.destroy(new Error("it is still connected")));
    plain.write(Buffer.from([0x16, 0x03, 0x01]));
    if (what === "leave") plain.end();
    plain.resume();
    await once(plain, "end");
    plain.destroy();
  });

  it("need a certificate that the system trusts if no CA is named", async () => {
    await serve({ clientCertificates: true });
    expect(await ask(as("client"))).toBe("");
    expect(logged[0]).toMatch(/^rejected connection .*SELF_SIGNED_CERT_IN_CHAIN/);
  });

  it("are served with a certificate that is in no file", async () => {
    const pair = selfSignedCertificate({ hosts: ["127.0.0.1"] });
    await serve({ files: {}, pair });
    expect(await ask({ ca: pair.cert })).toBe("seen");
    expect(await ask()).toBe("");
  });
});

describe("TlsFileWatch", () => {
  const files = (): { cert: string; key: string } => ({ cert: path("cert"), key: path("key") });

  it("reads files once after a change", async () => {
    const watch = new TlsFileWatch(files());
    expect(await watch.readIfChanged()).toBeUndefined();
    install("cert", testCertificate("replacement"));
    install("key", testKey("replacement"));
    const read = await watch.readIfChanged();
    expect(await watch.readIfChanged()).toBeUndefined();
    rmSync(path("cert"));
    expect(readTlsFiles(files(), read).cert).toEqual(readFileSync(testCertificate("replacement"), "utf8"));
  });

  it("reports invalid files once", async () => {
    const watch = new TlsFileWatch(files());
    install("cert", Buffer.from("half a certifi"));
    const read = await watch.readIfChanged();
    expect(() => readTlsFiles(files(), read!)).toThrow(TlsFilesError);
    expect(await watch.readIfChanged()).toBeUndefined();
    install("cert", testCertificate("server"));
    expect(await watch.readIfChanged()).toBeDefined();
  });
});

import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testCertificate, testKey } from "@quorate/testing";
import { useAwsEnvironment } from "../../testing/aws-environment";
import { S3BlobStore } from "./s3-blob-store";

type Environment = Readonly<Record<string, string>>;

const KEYS = { AWS_ACCESS_KEY_ID: "k", AWS_SECRET_ACCESS_KEY: "ks" };
/** A loopback address that is not exempt from the proxy. */
const OTHER_HOST = "127.0.0.2";
const directory = mkdtempSync(join(tmpdir(), "quorate-aws-"));
const requests: string[] = [];
const warnings: string[] = [];

/** Has the bucket `b`, also behind the path `/storage`. */
const serveBucket: RequestListener = ({ url }, response) => {
  requests.push(`server ${url}`);
  response.writeHead(url === "/b/" || url === "/storage/b/" ? 200 : 404).end();
};
const [plain, other] = [createServer(serveBucket), createServer(serveBucket)];
const secure = createTlsServer(
  { cert: readFileSync(testCertificate("server")), key: readFileSync(testKey("server")) },
  serveBucket,
);
/** Answers for the bucket `far` itself, and refuses all else. */
const proxy = createServer(({ url }, response) => {
  requests.push(`proxy ${url}`);
  response.writeHead(url!.endsWith("/far/") ? 200 : 407).end();
}).on("connect", ({ url }, socket) => {
  requests.push(`tunnel ${url}`);
  socket.end("HTTP/1.1 502 Bad Gateway\r\n\r\n");
});
const servers: readonly Server[] = [plain, other, secure, proxy];

beforeAll(() =>
  Promise.all(
    servers.map((each) => once(each.listen(0, each === other ? OTHER_HOST : "127.0.0.1"), "listening")),
  ),
);
beforeEach(() => (requests.length = warnings.length = 0));
afterAll(() => {
  for (const server of servers) server.close().closeAllConnections();
  rmSync(directory, { recursive: true, force: true });
});

function hostOf(server: Server): string {
  const { address, port } = server.address() as AddressInfo;
  return `${address}:${port}`;
}

function fileWith(name: string, content: string): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

async function open(endpoint: string, environment: Environment, bucket = "b"): Promise<void> {
  useAwsEnvironment(environment);
  const address = new URL(`s3://${bucket}?endpoint=${endpoint}`);
  const location = await S3BlobStore.locate(address, { firstPauseMs: 0 }, (text) => warnings.push(text));
  await using _store = await location.open();
}

describe("a CA bundle", () => {
  it("is trusted, from the variable or the profile", async () => {
    const [endpoint, bundle] = [`https://${hostOf(secure)}`, testCertificate("authority")];
    await expect(open(endpoint, KEYS)).rejects.toThrow("certificate");
    await open(endpoint, { ...KEYS, AWS_CA_BUNDLE: bundle });
    await open(endpoint, {
      ...KEYS,
      AWS_CONFIG_FILE: fileWith("config", `[default]\nca_bundle = ${bundle}\n`),
    });
  });

  it("needs no root CA, and gives no trust to the siblings of its certificates", async () => {
    const endpoint = `https://${hostOf(secure)}`;
    await open(endpoint, { ...KEYS, AWS_CA_BUNDLE: testCertificate("server") });
    const sibling = { ...KEYS, AWS_CA_BUNDLE: testCertificate("replacement") };
    await expect(open(endpoint, sibling)).rejects.toThrow("certificate");
  });

  it("is ignored with a warning if it can't be read", async () => {
    await open(`http://${hostOf(plain)}`, { ...KEYS, AWS_CA_BUNDLE: join(directory, "none") });
    expect(warnings).toEqual([expect.stringMatching(/CA bundle .* ENOENT/)]);
  });
});

describe("the path of an endpoint", () => {
  it.each([
    ["/storage/", ["/storage/b/"], []],
    ["/b", ["/b/"], ["the path /b of the S3 endpoint is ignored"]],
    ["/b/prefix", ["/b/"], ["the path /b/prefix of the S3 endpoint is ignored"]],
  ])("%s leads to %j", async (path, asked, warned) => {
    await open(`http://${hostOf(plain)}${path}`, KEYS);
    expect(requests).toEqual(asked.map((each) => `server ${each}`));
    expect(warnings).toEqual(warned.map((each): unknown => expect.stringContaining(each)));
  });

  it("is named in the error, and is not left out, if it is wrong", async () => {
    await expect(open(`http://${hostOf(plain)}/wrong`, KEYS)).rejects.toThrow(
      "has the path /wrong: remove it",
    );
    expect(new Set(requests)).toEqual(new Set(["server /wrong/b/"]));
  });
});

describe("a proxy", () => {
  it("gets the requests, except those for this machine and for NO_PROXY", async () => {
    const environment = { ...KEYS, HTTP_PROXY: hostOf(proxy) };
    await open(`http://${hostOf(other)}`, environment, "far");
    await open(`http://${hostOf(other)}`, { ...environment, NO_PROXY: OTHER_HOST });
    await open(`http://${hostOf(plain)}`, environment);
    expect(requests).toEqual([`proxy http://${hostOf(other)}/far/`, "server /b/", "server /b/"]);
    expect(warnings).toEqual([]);
  });

  it("is not left out if it refuses, and the error names NO_PROXY", async () => {
    const opening = open(`http://${hostOf(other)}`, { ...KEYS, http_proxy: `http://${hostOf(proxy)}` });
    await expect(opening).rejects.toThrow(/407.*add the host to NO_PROXY/);
    expect(requests.filter((request) => request.startsWith("server"))).toEqual([]);
  });

  it("is asked again for a tunnel, and is named in the error without its password", async () => {
    const environment = { ...KEYS, HTTPS_PROXY: `http://user:secret@${hostOf(proxy)}` };
    const failure = await open(`https://${hostOf(other)}`, environment).catch(String);
    expect(requests).toEqual(Array(3).fill(`tunnel ${hostOf(other)}`));
    expect(failure).toContain(hostOf(proxy));
    expect(failure).not.toContain("secret");
  });

  it("gets the requests to STS", async () => {
    const opening = open(`http://${hostOf(plain)}`, {
      HTTP_PROXY: hostOf(proxy),
      AWS_WEB_IDENTITY_TOKEN_FILE: fileWith("token", "the-token"),
      AWS_ROLE_ARN: "arn:aws:iam::123456789012:role/backups",
      AWS_ENDPOINT_URL_STS: `http://${hostOf(other)}`,
    });
    await expect(opening).rejects.toThrow("Cannot use");
    expect(requests[0]).toBe(`proxy http://${hostOf(other)}/`);
  });

  it.each(["http://user:secret@", "http://user:100%@127.0.0.1:1", "socks5://127.0.0.1:1"])(
    "is ignored with a warning if it is %s",
    async (address) => {
      await open(`http://${hostOf(other)}`, { ...KEYS, HTTP_PROXY: address });
      expect(warnings).toEqual([
        "HTTP_PROXY is ignored for S3, because it is no address such as http://host:port",
      ]);
    },
  );

  it("is not used for an address range in NO_PROXY", async () => {
    const environment = { ...KEYS, HTTP_PROXY: hostOf(proxy) };
    await open(`http://${hostOf(other)}`, { ...environment, NO_PROXY: "svc,127.0.0.0/30" });
    await open(`http://${hostOf(other)}`, { ...environment, NO_PROXY: "127.0.0.0/31" }, "far");
    expect(requests).toEqual(["server /b/", `proxy http://${hostOf(other)}/far/`]);
  });
});

it.each(["AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE"])(
  "refuses a file in %s that never ends",
  async (name) => {
    const opening = open(`http://${hostOf(plain)}`, { AWS_ROLE_ARN: "role", [name]: "/dev/zero" });
    await expect(opening).rejects.toThrow(/\/dev\/zero.*more than \d+ bytes/);
  },
);

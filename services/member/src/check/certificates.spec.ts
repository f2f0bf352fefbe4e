import { chmodSync, copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { selfSignedFiles } from "@quorate/tls";
import { testCertificate, testKey } from "@quorate/testing";
import { checkCertificate } from "./certificates";
import type { PlannedCertificate } from "./check-plan";

const DAY_MS = 86_400_000;

// The certificate is for localhost and its addresses, signed by "authority", and valid for a hundred years.
describe("checkCertificate", () => {
  let directory: string;
  let valid: PlannedCertificate;

  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-check-"));
    const key = join(directory, "server.key");
    copyFileSync(testKey("server"), key);
    chmodSync(key, 0o600);
    valid = {
      files: { cert: testCertificate("server"), key, trustedCa: testCertificate("authority") },
      hosts: ["localhost", "127.0.0.1", "::1"],
      peerRoles: ["server"],
    };
  });

  afterAll(() => rmSync(directory, { recursive: true }));

  async function found(
    { files, ...changes }: Partial<PlannedCertificate>,
    nowMs = Date.now(),
  ): Promise<string> {
    const findings = await checkCertificate(
      { ...valid, ...changes, files: { ...valid.files, ...files } },
      nowMs,
    );
    return findings.map(({ state, subject, text }) => `${state} ${subject}: ${text}`).join("\n");
  }

  const intruder = { files: { cert: testCertificate("intruder"), key: testKey("intruder") }, hosts: [] };

  it("accepts a certificate for all advertised hosts from a trusted CA", async () => {
    expect(await found({})).toMatch(/^ok --cert-file: .* is valid until \d{4}-\d\d-\d\d, and has its key$/);
  });

  it.each<[string, Partial<PlannedCertificate>, RegExp]>([
    ["another's key", { files: { key: testKey("client") } }, /error --cert-file: .* does not belong/],
    [
      "another host",
      { hosts: ["10.0.0.1"] },
      /error .* 10\.0\.0\.1 is advertised, and the certificate is for DNS:localhost/,
    ],
    ["files that are not there", { files: { cert: "/none.pem" } }, /error --cert-file: .*ENOENT/],
    ["a key in its place", { files: { cert: testKey("server") } }, /error .* holds no certificate/],
    ["a key in place of the CRL", { files: { crl: testKey("server") } }, /error --client-crl-file: /],
    [
      "a stranger's signature",
      { ...intruder, peerRoles: ["client"] },
      /error .* the other members would refuse .* not signed by a trusted CA/,
    ],
    [
      "a name that others don't allow",
      { allowedNames: { commonNames: ["member"] } },
      /error .* no allowed name/,
    ],
  ])("refuses %s", async (_what, changes, text) => {
    expect(await found(changes)).toMatch(text);
  });

  it("only warns if the clients' own certificates have another CA", async () => {
    const other = selfSignedFiles(directory, { hosts: ["localhost"] });
    expect(await found({ files: other, hosts: [], peerRoles: [] })).toMatch(
      /^warning .* not signed by a trusted CA[^\n]*$/,
    );
  });

  it("refuses a certificate outside its validity, and warns a month before it expires", async () => {
    const late = await found({}, Date.parse("2200-01-01"));
    expect(late).toMatch(/error .* CN=server has expired/);
    expect(await found({}, 0)).toMatch(/error .* CN=server is not valid before/);
    const expiry = Date.parse(/has expired on (.*?GMT)/.exec(late)![1]!);
    expect(await found({}, expiry - 3.5 * DAY_MS)).toMatch(/warning .* CN=server expires in 3 days/);
  });

  it("warns of a key that other users can read", async () => {
    chmodSync(valid.files.key!, 0o644);
    expect(await found({})).toMatch(/warning --key-file: .* can be read by other users/);
    chmodSync(valid.files.key!, 0o600);
  });
});

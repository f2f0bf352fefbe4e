import { parseMemberOptions } from "./member-options";
import { natsWeaknesses } from "./nats-access";

const TLS = "--listen-client-urls=https://127.0.0.1:2379 --cert-file=c --key-file=k";
const CERTIFICATES = `${TLS} --client-cert-auth`;
const SOCKET = "--listen-client-urls=unix://client:0";
const PLAIN = "--listen-nats-url=nats://127.0.0.1:4222";
const ENCRYPTED = "--listen-nats-url=tls://127.0.0.1:4443";

describe("the broker of a member", () => {
  it.each([
    ["--name=m", "anybody", true, []],
    [TLS, "anybody", true, []],
    [CERTIFICATES, "with-secret", false, []],
    [SOCKET, "with-secret", false, []],
    [`${SOCKET},http://127.0.0.1:2379`, "anybody", true, []],
    [`${SOCKET} --listen-client-http-urls=http://127.0.0.1:2379`, "anybody", true, []],
    [`${SOCKET} ${PLAIN}`, "anybody", true, []],
    [`${TLS} --trusted-ca-file=ca`, "with-secret", false, []],
    [`${CERTIFICATES} ${PLAIN}`, "anybody", true, ["--listen-nats-url"]],
    [`${CERTIFICATES} ${PLAIN} --nats-clients=secrets`, "with-secret", true, []],
    [`${CERTIFICATES} ${ENCRYPTED}`, "with-certificate", true, []],
    [`${TLS} ${ENCRYPTED} --nats-clients=secrets`, "with-secret", true, []],
    ["--listen-nats-url=off", "off", false, []],
    ["--nats-inboxes=shared", "anybody", true, ["--nats-inboxes"]],
    [`${CERTIFICATES} --nats-inboxes=shared`, "with-secret", false, []],
  ])("with %s admits %s", (flags, admits, hasEntrance, insecure) => {
    const { options } = parseMemberOptions(flags.split(" "), {});
    expect(options.natsAdmits).toBe(admits);
    expect(options.natsProxyUrl !== undefined).toBe(hasEntrance);
    expect(natsWeaknesses(options).map(({ flag }) => flag)).toEqual(insecure);
  });

  it("can't be off and have applications", () => {
    expect(() => parseMemberOptions(["--listen-nats-url=off", "--nats-clients=secrets"], {})).toThrow(
      "--listen-nats-url is off",
    );
  });
});

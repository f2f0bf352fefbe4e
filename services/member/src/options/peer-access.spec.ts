import { parseMemberOptions } from "./member-options";
import { locksPeerUrlsWhileAlone } from "./peer-access";

const MTLS = "--listen-client-urls=https://127.0.0.1:2379 --cert-file=c --key-file=k --trusted-ca-file=ca";
const SOCKET = "--listen-client-urls=unix://client:0";
const LOCAL = "--listen-peer-urls=http://127.0.0.1:2380";

describe("the peer URL of a lone member", () => {
  it.each([
    ["--name=m", true],
    [MTLS, true],
    [SOCKET, true],
    [`${MTLS} ${LOCAL}`, true],
    [LOCAL, false],
    [`${LOCAL} --auto-heal`, false],
    [`${MTLS} ${LOCAL} --auto-heal`, false],
    [`${MTLS} --listen-peer-urls=http://10.0.0.1:2380`, false],
    [`${SOCKET} --listen-peer-urls=unix://peer:0`, false],
    [`${MTLS} --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca`, false],
  ])("with %s is locked: %s", (flags, isLocked) => {
    expect(locksPeerUrlsWhileAlone(parseMemberOptions(flags.split(" "), {}).options)).toBe(isLocked);
  });

  it.each([
    "--auto-heal",
    "--join=http://127.0.0.1:1",
    `${MTLS} --auto-heal`,
    `${SOCKET} --join=http://127.0.0.1:1`,
  ])("must be named with %s", (flags) => {
    expect(() => parseMemberOptions(flags.split(" "), {})).toThrow("Give --listen-peer-urls");
  });
});

import { VirtualTime } from "@quorate/base";
import { parseMemberOptions } from "../options/member-options";
import { warnOfOpenPeerUrl } from "./open-peer-url";

const MTLS = "--listen-client-urls=https://127.0.0.1:2379 --cert-file=c --key-file=k --trusted-ca-file=ca";

describe("the warning of an unlocked peer URL", () => {
  it.each([
    [MTLS, [0, 1, 1]],
    ["--name=m", [0, 0, 1]],
    [`${MTLS} --listen-peer-urls=http://127.0.0.1:2380`, [0, 0, 0]],
    [`${MTLS} --peer-cert-file=c --peer-key-file=k --peer-trusted-ca-file=ca`, [0, 0, 0]],
  ])("with %s has the counts %j while alone, after member add, and after auth enable", (flags, counts) => {
    const time = new VirtualTime();
    const state = { acceptsPeers: false, isAuthEnabled: false };
    const warn = jest.fn();
    using _warning = warnOfOpenPeerUrl(parseMemberOptions(flags.split(" "), {}).options, {
      acceptsPeers: () => state.acceptsPeers,
      isAuthEnabled: () => state.isAuthEnabled,
      clock: time,
      logger: { warn },
    });
    const countAfter = (change: Partial<typeof state>): number => {
      Object.assign(state, change);
      time.advance(5000);
      return warn.mock.calls.length;
    };
    expect([{}, { acceptsPeers: true }, { isAuthEnabled: true }].map(countAfter)).toEqual(counts);
  });
});

import type { GatewaySecurity, OpenAddressFacts } from "@quorate/inspection";
import { SHIPPED_VERSIONS } from "@quorate/member";
import { securityFindings, type SecurityInput } from "./security";

const CLOSED: GatewaySecurity = {
  openAddresses: [],
  weaknesses: [],
  hasAuditLog: true,
  nodeVersion: SHIPPED_VERSIONS.node,
  brokerVersion: SHIPPED_VERSIONS["nats-server"],
};
const backup = { revision: 1, createdAt: 1, bytes: 1 };
const both = (security: Partial<GatewaySecurity>): Partial<SecurityInput> => ({
  gateways: ["m1", "m2"].map((name) => ({ name, security: { ...CLOSED, ...security } })),
});
const open = (url: string, isFor: OpenAddressFacts["isFor"]): Partial<SecurityInput> => ({
  gateways: [{ name: "m1", security: { ...CLOSED, openAddresses: [{ url, isFor }] } }],
});
const USERS_OFF = "authentication is off";

describe("the part of quorate doctor on security", () => {
  it.each<[string, Partial<SecurityInput>, string[]]>([
    ["a closed cluster", {}, []],
    ["certificates in place of users", { ...both({ hasAuditLog: false }), hasUsers: false }, []],
    ["no users and unknown addresses", { hasUsers: false, gateways: undefined }, [USERS_OFF, "not examined"]],
    [
      "a client address without users",
      { ...open("https://10.0.0.1:2379", "clients"), hasUsers: false },
      ["https://10.0.0.1:2379 of m1 is open: whoever reaches it can read and write all keys", USERS_OFF],
    ],
    [
      "a local address where users are unknown",
      { ...open("nats://127.0.0.1:4222", "clients"), hasUsers: undefined },
      ["nats://127.0.0.1:4222 of m1 is open: every user of that machine can read and write"],
    ],
    ["users and TLS", open("https://10.0.0.1:2379", "clients"), []],
    ["users without TLS", open("http://10.0.0.1:2379", "clients"), ["it has no TLS"]],
    [
      "a peer address, which users don't close",
      open("http://localhost:2380", "members"),
      ["act as a member"],
    ],
    ["metrics for everybody", open("http://0.0.0.0:2381", "metrics"), ["can read metrics"]],
    ["local metrics", open("http://127.0.0.1:2381", "metrics"), []],
    [
      "a broker that is weaker than the client port",
      both({ weaknesses: [{ url: "nats://127.0.0.1:4222", text: "no secret", remedy: "" }] }),
      ["4222 of m1 is open: no secret", "4222 of m2 is open: no secret"],
    ],
    ["no audit log", both({ hasAuditLog: false }), ["no audit log on m1, m2"]],
    ["plain backups", { lastBackup: { ...backup, encrypted: false } }, ["backups are not encrypted"]],
    [
      "old programs",
      both({ nodeVersion: "24.9.0", brokerVersion: "2.9.10" }),
      ["m1, m2: node 24.9.0 is old", "m1, m2: nats-server 2.9.10 is old"],
    ],
    ["a caller who isn't root", { gateways: undefined }, ["were not examined"]],
    [
      "members that tell nothing",
      { gateways: [{ name: "m2", security: CLOSED }] },
      ["were not examined on m1"],
    ],
  ])("judges %s", (_what, facts, warnings) => {
    const findings = securityFindings({
      hasUsers: true,
      gateways: [{ name: "m1", security: CLOSED }],
      memberNames: ["m1"],
      lastBackup: { ...backup, encrypted: true },
      ...facts,
    });
    expect(findings.map(({ state, text }) => [state, text])).toEqual(
      warnings.length === 0
        ? [["ok", expect.stringContaining("no address is open")]]
        : warnings.map((text): unknown => ["warning", expect.stringContaining(text)]),
    );
  });
});

import { parseClusterName } from "@quorate/protocol";
import { brokerConfig, withRoutes, type BrokerPlan, type RoutesPlan } from "./broker-config";
import { formatBrokerUsers } from "./broker-users";

const ROUTES: RoutesPlan = {
  cluster: "c",
  peerUrl: "http://0.0.0.0:2380",
  advertisedPeerUrl: "http://10.0.0.1:2380",
  peers: ["http://10.0.0.2:2380", "https://[::1]:2380"],
};
const PLAN: BrokerPlan = {
  name: "m1",
  listenUrl: "nats://127.0.0.1:4222",
  routes: ROUTES,
  users: formatBrokerUsers({ cluster: parseClusterName("c"), logins: [], allowsAnonymous: true }),
};

describe("brokerConfig", () => {
  it("has the listen addresses, the advertised address and the other brokers", () => {
    const lines = brokerConfig(PLAN).split("\n");
    expect(lines).toEqual(
      expect.arrayContaining([
        'server_name: "m1-private"',
        'listen: "127.0.0.1:4222"',
        '  listen: "0.0.0.0:2380"',
        '  advertise: "10.0.0.1:2380"',
        '  routes: ["nats://10.0.0.2:2380", "nats://[::1]:2380"]',
      ]),
    );
    expect(lines.join()).not.toContain("tls {");
  });

  it("accepts connections without credentials as applications", () => {
    const text = brokerConfig(PLAN);
    expect(text).toContain('no_auth_user: "anonymous"');
    expect(text).toContain('"quorate.c.kv.*"');
    expect(text).not.toContain('"q.c.');
  });

  it("makes brokers verify each other's certificates", () => {
    const text = brokerConfig({
      ...PLAN,
      routes: { ...ROUTES, tls: { cert: "/c", key: "/k", trustedCa: '/a"b' } },
    });
    expect(text).toContain("verify: true");
    expect(text).toContain('ca_file: "/a\\"b"');
    expect(text).not.toContain("cipher_suites");
    const some = brokerConfig({
      ...PLAN,
      routes: { ...ROUTES, tls: { cert: "/c", key: "/k", trustedCa: "/a", cipherSuites: ["A", "B"] } },
    });
    expect(some).toContain('cipher_suites: ["A", "B"]');
  });

  it("can get other brokers later", () => {
    const peers = ["http://127.0.0.1:1", "http://127.0.0.1:2"];
    expect(withRoutes(brokerConfig(PLAN), peers)).toBe(
      brokerConfig({ ...PLAN, routes: { ...ROUTES, peers } }),
    );
  });

  it("gives the broker a name without spaces", () => {
    expect(brokerConfig({ ...PLAN, name: "first member" })).toContain(
      'server_name: "first%20member-private"',
    );
  });
});

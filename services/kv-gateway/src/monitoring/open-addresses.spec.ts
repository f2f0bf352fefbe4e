import { AccessControl, INITIAL_AUTH_STATE } from "@quorate/auth";
import type { TransportStatus } from "@quorate/transport";
import { brokerWeaknesses, openAddresses, warnOfOpenAddresses, warnOfOpenBrokers } from "./open-addresses";

describe("openAddresses", () => {
  const local = [
    "http://127.0.0.1:1",
    "http://localhost:1",
    "https://[::1]:1",
    "unix:///run/x",
    "nats://127.0.0.2:1",
  ];
  const plain = ["http://0.0.0.0:1", "http://[::]:1", "http://10.0.0.1:1", "nats://m1.example:1"];
  const encrypted = ["https://0.0.0.0:1", "tls://10.0.0.1:1"];

  it.each([
    ["without a CA", { clientCertAuth: false }, [...plain, ...encrypted]],
    ["with a CA", { clientCertAuth: false, trustedCaFile: "x" }, plain],
    ["with the CAs of the system", { clientCertAuth: true }, plain],
  ])("are those beyond this machine where clients need no certificate, %s", (_, tls, expected) => {
    expect(openAddresses([...local, ...plain, ...encrypted], tls)).toEqual(expected);
  });
});

describe("warnOfOpenAddresses", () => {
  /** A cluster whose users are turned on and off. */
  function start(urls: readonly string[]) {
    const warnings: unknown[] = [];
    const listeners: (() => void)[] = [];
    const users = {
      access: undefined as AccessControl | undefined,
      onChange: (listener: () => void) => {
        listeners.push(listener);
        return () => undefined;
      },
    };
    warnOfOpenAddresses(urls, { users, logger: { warn: (_text, facts) => void warnings.push(facts) } });
    const turn = (isEnabled: boolean): number => {
      users.access = new AccessControl({ ...INITIAL_AUTH_STATE, isEnabled });
      for (const listener of listeners) listener();
      return warnings.length;
    };
    return { warnings, turn };
  }

  it("warns once the cluster has told that it has no users, and again when they are turned off", () => {
    const { warnings, turn } = start(["http://10.0.0.1:1"]);
    expect(warnings).toEqual([]);
    expect([turn(false), turn(false), turn(true), turn(false)]).toEqual([1, 1, 1, 2]);
    expect(warnings[0]).toMatchObject({ urls: ["http://10.0.0.1:1"] });
  });

  it("is silent in a cluster with users, or without open addresses", () => {
    expect(start(["http://10.0.0.1:1"]).turn(true)).toBe(0);
    expect(start([]).turn(false)).toBe(0);
  });
});

describe("a broker", () => {
  const connectionTo = (address: string, hasUsers = false) => ({
    status: "connected" as TransportStatus,
    broker: () => ({ name: "b", version: "2", address }),
    brokerHasUsers: () => hasUsers,
  });

  it.each([
    ["10.0.0.1:4222", false, ["nats://10.0.0.1:4222"]],
    ["nats.example:4222", false, ["nats://nats.example:4222"]],
    ["10.0.0.1:4222", true, []],
    ["127.0.0.1:4222", false, []],
    ["[::1]:4222", false, []],
    ["localhost:4222", false, []],
  ])("at %s, with users: %s, is open at %j", (address, hasUsers, urls) => {
    expect(brokerWeaknesses(connectionTo(address, hasUsers)).map(({ url }) => url)).toEqual(urls);
  });

  it("without users is logged once, also if the gateway moves to it later", () => {
    const warnings: unknown[] = [];
    const transport = { ...connectionTo("10.0.0.1:4222"), onStatus: jest.fn() };
    warnOfOpenBrokers(transport, { warn: (text, facts) => void warnings.push([text, facts?.["urls"]]) });
    const [onStatus] = transport.onStatus.mock.calls[0] as [() => void];
    for (const address of ["10.0.0.1:4222", "10.0.0.2:4222", "10.0.0.1:4222"]) {
      Object.assign(transport, connectionTo(address));
      onStatus();
    }
    expect(warnings).toEqual(
      ["nats://10.0.0.1:4222", "nats://10.0.0.2:4222"].map((url): unknown => [
        expect.stringMatching(/^INSECURE: /),
        [url],
      ]),
    );
  });
});

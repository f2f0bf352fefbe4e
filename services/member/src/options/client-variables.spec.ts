import { parseMemberOptions } from "./member-options";

const CLIENT = { QUORATE_NATS_URL: "nats://elsewhere:4222", QUORATE_BROKER_CREDENTIALS: "/admin.nkey" };

describe("variables for the client commands", () => {
  it("don't keep a member from starting its own broker, and cause a warning", () => {
    const { options, warnings } = parseMemberOptions([], CLIENT);
    expect(options).toMatchObject({ natsUrl: undefined, brokerCredentials: undefined });
    expect(warnings).toEqual([
      expect.stringMatching(/^QUORATE_NATS_URL, QUORATE_BROKER_CREDENTIALS is for .*give --nats-url$/),
    ]);
  });

  it("don't replace a member's own --nats-url", () => {
    const [flag, variable] = [
      parseMemberOptions(["--nats-url", "nats://own:4222"], CLIENT),
      parseMemberOptions([], { ...CLIENT, ETCD_NATS_URL: "nats://own:4222" }),
    ];
    for (const { options, warnings } of [flag, variable]) {
      expect(options).toMatchObject({ natsUrl: ["nats://own:4222"], brokerCredentials: "/admin.nkey" });
      expect(warnings).toEqual([expect.stringMatching(/^QUORATE_NATS_URL is for/)]);
    }
  });

  it("cause no warning if only a member's own variables are set", () => {
    const { options, warnings } = parseMemberOptions([], { QUORATE_NAME: "m1", QUORATE_CLUSTER: "c" });
    expect(options.name).toBe("m1");
    expect(warnings).toEqual([]);
  });
});

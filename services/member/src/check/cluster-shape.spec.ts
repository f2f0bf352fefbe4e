import { checkClusterShape } from "./cluster-shape";

describe("checkClusterShape", () => {
  it("accepts three members, each with its own broker", async () => {
    expect(await checkClusterShape({ voters: 3, brokers: [], startsBroker: true })).toMatchObject([
      { state: "ok" },
    ]);
  });

  it("accepts a single member", async () => {
    expect(await checkClusterShape({ voters: 1, brokers: [], startsBroker: true })).toMatchObject([
      { state: "ok", text: "1 voter" },
    ]);
  });

  it("warns of an even number", async () => {
    expect(await checkClusterShape({ voters: 4, brokers: [], startsBroker: true })).toMatchObject([
      { state: "warning", subject: "members" },
    ]);
  });

  it("ignores brokers that don't answer and an unknown number of members", async () => {
    const brokers = ["nats://127.0.0.1:1"];
    expect(await checkClusterShape({ voters: 3, brokers, startsBroker: false })).toMatchObject([
      { state: "ok" },
    ]);
    expect(await checkClusterShape({ voters: undefined, brokers, startsBroker: false })).toEqual([]);
  });
});

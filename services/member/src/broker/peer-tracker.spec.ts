import { VirtualTime } from "@quorate/base";
import type { NodeMember } from "@quorate/wire";
import type { Identity } from "@quorate/lifecycle";
import { PeerTracker } from "./peer-tracker";

const SELF = { memberId: 1n, peers: ["http://b:1"] } as unknown as Identity;

function scene(ownUrl = "http://a:1") {
  const time = new VirtualTime();
  const writes: ({ readonly peers: readonly string[] } & PromiseWithResolvers<void>)[] = [];
  const [connect, warn, setAlone] = [jest.fn(), jest.fn(), jest.fn()];
  let members: NodeMember[] = [];
  const store = ({ peers }: Identity): Promise<void> => {
    writes.push({ peers, ...Promise.withResolvers<void>() });
    return writes.at(-1)!.promise;
  };
  new PeerTracker(SELF, {
    peerUrls: [ownUrl],
    members: () => members,
    connect,
    setAlone,
    store,
    clock: time,
    logger: { warn },
  });
  /** Applies a list with one other member, and lets a second pass. */
  const apply = async (name: string, ...peerUrls: string[]): Promise<void> => {
    members = [
      { id: 1n, name: "a", peerUrls: ["http://a:1"] },
      { id: 2n, name, peerUrls },
    ] as unknown as NodeMember[];
    await new Promise(setImmediate);
    time.advance(1000);
  };
  const removeOther = (passingMs: number): void => {
    members = members.slice(0, 1);
    time.advance(passingMs);
  };
  return {
    removeOther,
    writes,
    setAlone,
    connect,
    warn,
    apply,
    written: () => writes.map(({ peers }) => peers.join()),
  };
}

describe("the peer URLs of the other members", () => {
  it("are let in as soon as a member is added, before its first start", async () => {
    const { setAlone, apply } = scene();
    expect(setAlone).not.toHaveBeenCalled();
    await apply("", "http://b:1");
    expect(setAlone).toHaveBeenLastCalledWith(false);
  });

  it("are locked out again after the last one has had time to learn of its removal", async () => {
    const { setAlone, apply, removeOther } = scene();
    await apply("b", "http://b:1");
    removeOther(2000);
    expect(setAlone).not.toHaveBeenCalledWith(true);
    removeOther(1000);
    expect(setAlone).toHaveBeenLastCalledWith(true);
  });

  it("reach the broker while the disk hangs, and the file in their order", async () => {
    const { writes, connect, apply, written } = scene();
    for (const url of ["http://b:1", "http://b:2", "http://b:3", "http://b:4"]) await apply("b", url);
    expect(connect).toHaveBeenLastCalledWith(["http://b:4"]);
    expect(written()).toEqual(["http://b:2"]);
    writes[0]!.resolve();
    await apply("b", "http://b:4");
    expect(written()).toEqual(["http://b:2", "http://b:4"]);
  });

  it("include this member's listed address while another member is listed at its present one", async () => {
    const { connect, apply } = scene("http://b:1");
    await apply("b", "http://b:1");
    expect(connect).toHaveBeenLastCalledWith(["http://a:1", "http://b:1"]);
    await apply("b", "http://b:2");
    expect(connect).toHaveBeenLastCalledWith(["http://b:2"]);
  });

  it("are written again after a failure, with one warning", async () => {
    const { writes, warn, apply, written } = scene();
    await apply("b", "http://b:2");
    for (const at of [0, 1]) {
      writes[at]!.reject(new Error("no space left"));
      await apply("b", "http://b:2");
    }
    expect(written()).toEqual(["http://b:2", "http://b:2", "http://b:2"]);
    expect(warn).toHaveBeenCalledTimes(1);
  });

  it("leave out what is no address, and nobody connects to a member that has never started", async () => {
    const { connect, apply, written } = scene();
    await apply(
      "",
      "nowhere",
      "http://a b:1",
      "http://b:99999",
      "nats://b:1",
      "https://[::1]:2",
      "unix://b:1",
    );
    expect(written()).toEqual(["https://[::1]:2,unix://b:1"]);
    expect(connect).toHaveBeenLastCalledWith([]);
  });
});

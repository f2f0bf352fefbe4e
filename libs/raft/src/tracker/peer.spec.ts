import { logIndex } from "../../testing/lone-member";
import type { StateView } from "../types";
import { Peer } from "./peer";

const VIEW = { index: 8 } as StateView;
const probing = (): Peer => new Peer({ messagesMax: 9, bytesMax: 100, pacedBytesMin: 10 }, logIndex(6), 0);

function replicating(): Peer {
  const peer = probing();
  peer.accepted(logIndex(5));
  return peer;
}

function needingSnapshot(): Peer {
  const peer = replicating();
  peer.needSnapshot(1, logIndex(8));
  return peer;
}

describe("a peer", () => {
  it("takes no more appends while their bytes fill its window", () => {
    const peer = replicating();
    for (const bytes of [60, 40]) peer.appended(1, bytes, logIndex(0));
    expect(peer.ready).toBe(false);
    peer.accepted(logIndex(6));
    expect(peer.ready).toBe(true);
  });

  it("needs no append after it has answered a probe, or restarted and answered again", () => {
    const peer = replicating();
    expect(peer.appendDue).toBe(false);
    for (const interrupt of [
      () => peer.probe(),
      () => peer.restarted(logIndex(6)),
      () => peer.needSnapshot(1, logIndex(1)),
    ]) {
      peer.onHeartbeatResponse(logIndex(9));
      interrupt();
      peer.accepted(logIndex(5));
      expect(peer.appendDue).toBe(false);
    }
  });

  it("ignores the rejection of an entry that it has accepted since", () => {
    const peer = replicating();
    peer.rejected(logIndex(5), logIndex(1));
    expect(peer.progress.state).toBe("replicate");
    peer.probe();
    peer.appended(1, 10, logIndex(0));
    peer.rejected(logIndex(5), logIndex(1));
    peer.probe();
    expect(peer.progress).toMatchObject({ state: "probe", next: 6, paused: true });
  });

  it("that needs a snapshot gets no entries until it has acknowledged one", () => {
    const peer = needingSnapshot();
    peer.accepted(logIndex(7));
    peer.rejected(logIndex(7), logIndex(1));
    peer.probe();
    expect([peer.progress.state, peer.isCaughtUp(logIndex(7))]).toEqual(["snapshot", false]);
    expect(() => peer.appended(1, 10, logIndex(0))).toThrow("no entries are sent");
  });

  it("takes only the view of its own transfer, and needs another once that is closed", () => {
    const peer = needingSnapshot();
    peer.snapshotOpened(2, VIEW);
    expect(peer.progress).toHaveProperty("at", undefined);
    peer.snapshotOpened(1, VIEW);
    peer.onHeartbeatResponse(logIndex(9));
    peer.snapshotClosed(3);
    expect(peer.progress).toEqual({ state: "snapshot", match: 5, next: 8, transfer: 3, responded: false });
  });

  it("that needs no snapshot ignores what happens to views", () => {
    const peer = probing();
    peer.snapshotOpened(1, VIEW);
    peer.snapshotOffered();
    peer.snapshotClosed(3);
    expect(peer.progress).toEqual(probing().progress);
  });
});

describe("a paced peer that rejects an append while a large one is under way", () => {
  it.each([
    [false, "replicate"],
    [true, "probe"],
  ])("gets the entries again only if writes wait for it (%s)", (isAwaited, state) => {
    const peer = replicating();
    peer.isPaced = true;
    peer.appended(1, 50, logIndex(0));
    peer.rejected(logIndex(peer.next - 1), peer.match, isAwaited);
    expect(peer.progress.state).toBe(state);
  });

  it("gets no third copy while the second may still arrive", () => {
    const peer = replicating();
    peer.isPaced = true;
    const states = [1, 2].map(() => {
      peer.accepted(peer.match);
      peer.appended(1, 50, logIndex(0));
      peer.rejected(logIndex(peer.next - 1), peer.match, true);
      return peer.progress.state;
    });
    expect(states).toEqual(["probe", "replicate"]);
  });
});

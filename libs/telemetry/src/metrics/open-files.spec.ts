import { Socket } from "node:net";
import { FileDescriptorBudget, type ConnectionKind } from "./open-files";

describe("FileDescriptorBudget", () => {
  function process(max: number | undefined) {
    const state = { others: 100, now: 0, sockets: [] as Socket[] };
    const count = (): number => state.others + state.sockets.length;
    const files = new FileDescriptorBudget({ max: () => max, count, now: () => state.now });
    const fill = (kind: ConnectionKind): number => {
      for (let admitted = 0; ; admitted += 1) {
        const socket = new Socket();
        if (admitted === 2000 || !files.admit(socket, kind)) return admitted;
        state.sockets.push(socket);
      }
    };
    return { state, fill };
  }

  it("admits members after clients are refused, and keeps a tenth from all", () => {
    const { fill } = process(1000);
    expect([fill("client"), fill("monitoring"), fill("member")]).toEqual([700, 60, 40]);
  });

  it("gives the places of closed connections to a store that has grown", () => {
    const { state, fill } = process(1000);
    fill("client");
    for (const socket of state.sockets.splice(0, 50)) socket.emit("close");
    Object.assign(state, { others: 130, now: 250 });
    expect(fill("client")).toBe(20);
  });

  it("refuses nobody if the limit is unknown", () => {
    expect(process(undefined).fill("client")).toBe(2000);
  });
});

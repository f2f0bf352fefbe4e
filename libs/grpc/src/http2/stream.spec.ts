import { Http2Stream, type StreamConnection } from "./stream";

describe("Http2Stream", () => {
  it("keeps later frames, and their window, while its reader works through one frame", () => {
    let consumedBytes = 0;
    const connection = { consumed: (_stream, bytes) => void (consumedBytes += bytes) } as StreamConnection;
    const stream = new Http2Stream(1, { send: 0, receive: 1000 }, false, connection);
    const heard: string[] = [];
    stream.on("data", (frame: Buffer) => {
      heard.push(frame.toString());
      if (heard.length < 3) stream.pause().emitEmptyDataOnResume();
    });
    for (const frame of ["first", "second"]) stream.receive(Buffer.from(frame), false);

    stream.resume();
    expect([heard, consumedBytes]).toEqual([["first", ""], "first".length]);
    stream.resume();
    expect(heard).toEqual(["first", "", "", "second"]);
  });
});

import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualTime } from "@quorate/base";
import { TimelineFile } from "./timeline-file";
import { TimelineStore, type TimelineContents } from "./timeline-store";

const CONTENTS: TimelineContents = {
  events: [{ id: "elected/2", time: 500, kind: "leader-elected", text: "a is the leader of term 2" }],
  spans: [
    [2, 5, 500, 1000],
    [6, 8, 9000, 9500],
  ],
};

describe("TimelineFile", () => {
  let dataDir: string;
  const open = (directoryId = "d", clusterId = 1n): TimelineFile =>
    new TimelineFile({ dataDir, directoryId, clusterId }, new VirtualTime());

  async function save(): Promise<void> {
    await using file = open();
    file.scheduleSave(() => CONTENTS, false);
  }

  beforeEach(() => void (dataDir = mkdtempSync(join(tmpdir(), "timeline-"))));
  afterEach(() => rmSync(dataDir, { recursive: true }));

  it("keeps revisions that the state has lost in a crash, because the log has them", async () => {
    await save();
    expect(open().read(3)).toEqual(CONTENTS);
  });

  it("gives nothing to a restored member", async () => {
    await save();
    expect(open("other").read(8)).toEqual({});
  });

  it("forgets the revisions that a forced new cluster will write again", async () => {
    await save();
    expect(open("d", 2n).read(3)).toEqual({ ...CONTENTS, spans: [[2, 3, 500, 1000]] });
  });

  it("writes nothing without a change", async () => {
    await open()[Symbol.asyncDispose]();
    expect(readdirSync(dataDir)).toEqual([]);
  });

  it("reads format 1", () => {
    const text = '{"format":1,"directoryId":"d","clusterId":"1","events":[],"spans":[[2,5,500,1000]]}';
    writeFileSync(join(dataDir, "timeline.json"), text);
    expect(open().read(5).spans).toEqual([[2, 5, 500, 1000]]);
  });

  it.each([
    "",
    "null",
    '{"format":2,"directoryId":"d","clusterId":"1","spans":[[2,5,500,1000]]}',
    '{"format":1,"directoryId":"d","clusterId":"1","events":[null,{"id":3}],"spans":[[8,"x",1,2],7]}',
    '{"format":1,"directoryId":"d","clusterId":"1","events":"x","spans":{}}',
  ])("ignores the file %j", (text) => {
    writeFileSync(join(dataDir, "timeline.json"), text);
    const store = new TimelineStore(1, () => undefined);
    store.add(open().read(8));
    expect([store.events, store.spans]).toEqual([[], []]);
  });
});

import { VirtualTime } from "@quorate/base";
import { StatusReportStore } from "./status-report-store";

describe("Notes", () => {
  it("keeps the newest note of each sender for 25 seconds", () => {
    const clock = new VirtualTime();
    const notes = new StatusReportStore(clock);
    for (const sender of ["gone", "alive"]) notes.put({ sender, kind: "gateway", json: "1" });
    clock.advance(20_000);
    notes.put({ sender: "alive", kind: "gateway", json: "2" });
    clock.advance(5000);
    expect(notes.all()).toEqual([{ sender: "alive", kind: "gateway", json: "2", ageMs: 5000 }]);
  });

  it("makes the note of a service in its process when it is asked for, at most once a second", () => {
    const clock = new VirtualTime();
    const notes = new StatusReportStore(clock);
    let made = 0;
    notes.onDemand = () => ({ sender: "near", kind: "gateway", json: `${(made += 1)}` });
    const after = (ms: number) => (clock.advance(ms), notes.all()[0]?.json);
    expect([0, 999, 60_000].map(after)).toEqual(["1", "1", "2"]);
  });

  it("limits their number and size", () => {
    const notes = new StatusReportStore(new VirtualTime());
    for (let at = 0; at < 100; at += 1) notes.put({ sender: `${at}`, kind: "gateway", json: "" });
    notes.put({ sender: "large", kind: "gateway", json: "x".repeat(300_000) });
    expect(notes.all().map(({ sender }) => sender)).toEqual(
      Array.from({ length: 64 }, (_, at) => `${36 + at}`),
    );
  });
});

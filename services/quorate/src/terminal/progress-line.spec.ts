import { ProgressBar } from "./progress-line";

/** Returns what is written for these reports, each a time in seconds and a share. */
function shown(isTTY: boolean, reports: readonly (readonly [number, number])[]): string[] {
  const lines: string[] = [];
  let now = 0;
  const bar = new ProgressBar({ isTTY, write: (text) => lines.push(String(text)) > 0 }, () => now);
  for (const [seconds, share] of reports) {
    now = seconds * 1000;
    bar.show("read", share);
  }
  bar.end();
  return lines;
}

describe("the progress of a long command", () => {
  it("gives the time left by the pace of the present step", () => {
    const lines = shown(true, [
      [5, 0.1],
      [15, 0.4],
      [16, 0.05],
      [18, 0.1],
    ]);
    expect(lines.map((line) => /about (.*) left/.exec(line)?.[1])).toEqual([
      undefined,
      "20 s",
      undefined,
      "36 s",
      undefined,
    ]);
  });

  it("comes now and then in a log, and never for a short command", () => {
    expect(
      shown(false, [
        [1, 0.5],
        [9, 1],
      ]),
    ).toEqual([]);
    expect(
      shown(false, [
        [0, 0.25],
        [10, 0.5],
        [11, 0.6],
      ]),
    ).toEqual(["[##########----------]  50 % read, about 20 s left\n"]);
  });
});

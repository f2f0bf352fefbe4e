import { VirtualTime } from "@quorate/base";
import { RepeatedLines, SUMMARY_INTERVAL_MS } from "./repeated-lines";

function log() {
  const time = new VirtualTime();
  const repeats = new RepeatedLines(time);
  const lines: string[] = [];
  const write = (line: string, warning?: string): void => {
    if (!repeats.shouldSuppress(line, warning, (count) => lines.push(`${line} ×${count}`))) lines.push(line);
  };
  return { time, lines, write };
}

describe("RepeatedLines", () => {
  it("writes a line that goes on repeating once a minute, with a count, and anew after a pause", () => {
    const { time, lines, write } = log();
    for (let at = 0; at < 240; at += 1) {
      write("feed changed");
      if (at === 10) write("advice");
      time.advance(500);
    }
    time.advance(SUMMARY_INTERVAL_MS);
    write("feed changed");
    const three = Array(3).fill("feed changed");
    expect(lines).toEqual([...three, "advice", "feed changed ×117", "feed changed ×120", "feed changed"]);
  });

  it("limits a warning whose facts always differ", () => {
    const { time, lines, write } = log();
    for (let at = 0; at < 5000; at += 1) write(`denied ${at}`, "denied");
    time.advance(SUMMARY_INTERVAL_MS);
    expect([lines.length, lines.at(-1)]).toEqual([101, "denied 4999 ×4900"]);
  });
});

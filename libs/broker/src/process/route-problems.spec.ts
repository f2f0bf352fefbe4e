import { RouteProblems } from "./route-problems";

const refused = (port: number, attempt: number): string =>
  `Error trying to connect to route (attempt ${attempt}): dial tcp 127.0.0.1:${port}: connect: connection refused`;

describe("the complaints of a broker about other brokers", () => {
  it("are logged once for each problem, and again after five minutes", () => {
    const problems = new RouteProblems();
    const lines: [string, number][] = [
      [refused(1, 1), 0],
      [refused(1, 2), 1000],
      [refused(2, 1), 1000],
      ["127.0.0.1:40001 - rid:7 - TLS route handshake error: EOF", 1000],
      ["127.0.0.1:40002 - rid:8 - TLS route handshake error: EOF", 2000],
      [refused(1, 300), 300_000],
    ];
    const levels = lines.map(([line, now]) => problems.classify(line, now)?.level);
    expect(levels).toEqual(["warn", "debug", "warn", "warn", "debug", "warn"]);
  });

  it("don't include a client that is refused", () => {
    expect(new RouteProblems().classify("127.0.0.1:40001 - cid:7 - authentication error", 0)).toBeUndefined();
  });
});

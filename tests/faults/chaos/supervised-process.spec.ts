import { devNull } from "node:os";

import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";

describe("ManagedProcess", () => {
  let kept: ManagedProcess;
  const untilReplaced = (pid: number): Promise<unknown> =>
    eventually("another process", { withinMs: 30_000 }, () => kept.pid !== pid && kept.pid);

  beforeEach(() => {
    kept = new ManagedProcess({ command: ["sleep", "600"], logPath: devNull });
    kept.start();
  });
  afterEach(() => kept.kill());

  it("doesn't take a kill for a crash when another fault starts the process meanwhile", async () => {
    const pid = kept.pid!;
    const killed = kept.kill();
    kept.start();
    await killed;
    await untilReplaced(pid);
    expect(kept.unrequestedExits).toEqual([]);
  });

  it("notes a signal that it didn't send", async () => {
    const pid = kept.pid!;
    process.kill(pid, "SIGKILL");
    await untilReplaced(pid);
    expect(kept.unrequestedExits).toEqual([null]);
  });
});

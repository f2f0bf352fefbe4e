import { EventEmitter, once } from "node:events";
import { SupervisedProcess, type Exit, type LaunchOptions } from "./supervised-process";

/** Ignores SIGTERM, and says when it does. */
const STUBBORN = ["/bin/sh", "-c", 'trap "" TERM; echo ready; exec sleep 60'];

describe.each<Partial<LaunchOptions>>([{}, { guard: { signal: "KILL" } }])(
  "a supervised process with %j",
  (options) => {
    const events = new EventEmitter();
    const supervised = (
      command: readonly string[],
      exited: (exit: Exit) => number | undefined,
    ): SupervisedProcess =>
      new SupervisedProcess({
        launch: () => ({ ...options, command, env: process.env, output: (line) => events.emit(line) }),
        exited,
      });

    it("is started again until its owner gives up", async () => {
      const exits: Exit[] = [];
      const child = supervised(["/bin/sh", "-c", "exit 3"], (exit) =>
        exits.push(exit) < 2 ? 0 : void events.emit("given up"),
      );
      child.start();
      await once(events, "given up");
      expect(exits).toEqual(Array(2).fill({ code: 3, reason: "exit code 3" }));
      expect([child.status, child.pid]).toEqual(["failed", undefined]);
    });

    it("is killed if it doesn't stop in time, and stays down", async () => {
      const child = supervised(STUBBORN, () => 0);
      child.start();
      await once(events, "ready");
      expect(await child.stop({ signal: "SIGTERM", graceMs: 20 })).toBe(false);
      expect([child.status, child.pid]).toEqual(["killed", undefined]);
    });

    it("stops although it is paused", async () => {
      const child = supervised(
        ["/bin/sh", "-c", 'trap "exit" TERM; echo ready; while :; do sleep 0.01; done'],
        () => 0,
      );
      child.start();
      await once(events, "ready");
      child.pause();
      expect(await child.stop({ signal: "SIGTERM", graceMs: 20_000 })).toBe(true);
    });

    it("can be started while it is being killed", async () => {
      const exited = jest.fn();
      const child = supervised(STUBBORN, exited);
      child.start();
      const { pid } = child;
      const killed = child.kill();
      child.start();
      await killed;
      expect([child.status, child.pid === pid]).toEqual(["running", false]);
      await child.kill();
      expect(exited).not.toHaveBeenCalled();
    });
  },
);

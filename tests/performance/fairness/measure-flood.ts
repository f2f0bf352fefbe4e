import { fork } from "node:child_process";
import { on } from "node:events";
import { join } from "node:path";

import { killAndWait } from "../../harness/child-process";
import { openConnection, type Door } from "./connection";
import type { FloodName } from "./floods";
import { prepareVictim, type VictimFigures } from "./victim";

export interface FloodOptions {
  readonly flood: FloodName;
  readonly door: Door;
  readonly connections: number;
  readonly warmUpSeconds: number;
  /** Set if the victim calls on the flood's connection. */
  readonly victimSeconds?: number;
}

export interface FloodFigures {
  readonly responded: number;
  /** Calls that failed, for any reason. */
  readonly refused: number;
  readonly seconds: number;
  /** Those that the flood's own process took from the servers. */
  readonly cores: number;
}

export interface Measured {
  readonly victim: VictimFigures;
  readonly flood?: FloodFigures;
}

export async function measureAlone(door: Door, seconds: number): Promise<Measured> {
  await using connection = await openConnection(door);
  const victim = await prepareVictim(connection.calls(true));
  return { victim: await victim(seconds) };
}

/**
 * Measures a victim beside a flood, which has a process of its own.
 *
 * @param victimDoor `undefined` for the flood's connection.
 * @param onWarm Called when the measurement begins.
 */
export async function measureFlood(
  options: FloodOptions,
  victimDoor: Door | undefined,
  seconds: number,
  onWarm?: () => void,
): Promise<Required<Measured>> {
  await using cleanUp = new AsyncDisposableStack();
  const victim =
    victimDoor && (await prepareVictim(cleanUp.use(await openConnection(victimDoor)).calls(true)));
  const all: FloodOptions = victim === undefined ? { ...options, victimSeconds: seconds } : options;
  const child = fork(join(__dirname, "flood-process.js"), [JSON.stringify(all)]);
  cleanUp.defer(() => killAndWait(child));
  const messages = on(child, "message", { close: ["exit"] });
  const next = async (): Promise<unknown> => {
    const message = await messages.next();
    if (message.done) throw new Error("the flood has failed");
    return message.value[0];
  };
  await next();
  onWarm?.();
  const figures = await victim?.(seconds);
  if (figures !== undefined) child.send("over");
  return { victim: figures, ...((await next()) as object) } as Required<Measured>;
}

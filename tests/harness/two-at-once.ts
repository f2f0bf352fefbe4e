const RUNNING_MAX = 2;
/** It includes the wait for a turn. */
const TIMEOUT_MS = 600_000;

let running = 0;
const waiting: (() => void)[] = [];

/**
 * Like `it.concurrent`, but only two tests of a file run at a time. Jest would run five, and five clusters on a small machine elect
 * leaders without end.
 */
export function twoAtOnce(title: string, test: () => Promise<void>): void {
  const inTurn = async (): Promise<void> => {
    if (running < RUNNING_MAX) running += 1;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      await test();
    } finally {
      const next = waiting.shift();
      if (next === undefined) running -= 1;
      else next();
    }
  };
  it.concurrent(title, inTurn, TIMEOUT_MS);
}

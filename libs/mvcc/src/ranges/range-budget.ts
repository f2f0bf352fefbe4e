/**
 * How many bytes and rows of a range may still be read before the member turns to other work. Reads reduce
 * both numbers, and the last row may make them negative.
 */
export interface RangeBudget {
  bytes: number;
  rows: number;
}

export function isSpent({ bytes, rows }: RangeBudget): boolean {
  return bytes <= 0 || rows <= 0;
}

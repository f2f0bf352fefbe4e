/** How much may still be read in this time slice. Reads reduce it, and the last row may make it negative. */
export interface RangeBudget {
  bytes: number;
  rows: number;
}

export function isSpent({ bytes, rows }: RangeBudget): boolean {
  return bytes <= 0 || rows <= 0;
}

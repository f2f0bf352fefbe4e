/**
 * By what factor the application's pauses are stretched. Each member processes each write, and all members
 * share the processors of one machine. At the pace for three members, more would saturate two cores before any
 * fault. The probes slow down less than the loops, because a wait is measured only to their interval.
 */
export const slowdown = { probes: 1, loops: 1 };

export function paceForMembers(memberCount: number): void {
  if (memberCount > 3) Object.assign(slowdown, { probes: 2, loops: 4 });
}

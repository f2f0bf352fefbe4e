import { restoredClusterId } from "./restored-id";

describe("the id of a cluster that is restored under its former name", () => {
  it("is the same for all members, and differs from that of every cluster with backups", () => {
    const warn = jest.fn();
    const first = restoredClusterId(1n, "backup", new Set([1n]), warn);
    expect(restoredClusterId(1n, "backup", new Set(), warn)).toBe(first);
    expect(warn).not.toHaveBeenCalled();
    const second = restoredClusterId(1n, "backup", new Set([1n, first]), warn);
    expect(warn).toHaveBeenCalledTimes(1);
    expect(new Set([1n, first, second, restoredClusterId(1n, "later", new Set(), warn)]).size).toBe(4);
  });
});

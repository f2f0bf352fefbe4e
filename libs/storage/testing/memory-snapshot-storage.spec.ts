import { MemorySnapshotStorage, MemoryStateDisks } from "../testing/memory-snapshot-storage";
import { snapshotStorageContract } from "../testing/snapshot-storage.contract";

snapshotStorageContract("MemorySnapshotStorage", async () => {
  const place = new MemoryStateDisks(["a", "b"] as const);
  return { open: async (compacted) => new MemorySnapshotStorage(place, compacted) };
});

import { anchorContract } from "../testing/anchor.contract";
import { MemoryAnchorDisk } from "../testing/memory-anchor";
import { SlottedAnchor } from "../src/slotted-anchor";

anchorContract("MemoryAnchor", async () => {
  const disk = new MemoryAnchorDisk();
  return { open: () => SlottedAnchor.open(disk), flip: async (offset) => disk.flip(offset) };
});

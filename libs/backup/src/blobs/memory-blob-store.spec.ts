import { describeBlobStore } from "../../testing/blob-store.contract";
import { MemoryBlobStore } from "../../testing/memory-blob-store";

describeBlobStore("MemoryBlobStore", () => Promise.resolve(new MemoryBlobStore()));

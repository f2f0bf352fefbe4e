import { ByteArena } from "@quorate/base";

/**
 * The arena that allocates the rows of all apply batches. The batches share it, because zeroing a new chunk
 * of memory for each batch would cost more than a put.
 */
export const BATCH_ARENA = new ByteArena();

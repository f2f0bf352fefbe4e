import { ByteArena } from "@quorate/base";

/**
 * The arena for the rows of all batches. It is shared, because zeroing a new chunk for each batch would cost
 * more than a put.
 */
export const BATCH_ARENA = new ByteArena();

declare const brand: unique symbol;

/**
 * A branded (nominal) type. It has the same run-time representation as `T`, but the compiler keeps it apart
 * from other brands of `T`.
 */
export type Brand<T, Name extends string> = T & { readonly [brand]: Name };

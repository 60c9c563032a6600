/**
 * Possible faults of a network, with the meaning that they have in Toxiproxy (https://github.com/Shopify/toxiproxy), which calls
 * them toxics. Each applies to every connection, in both directions. Absent: no such fault.
 */
export interface Faults {
  /** Delay of all data. */
  readonly latencyMs?: number | undefined;
  /** The latency varies by up to this amount in both directions. */
  readonly jitterMs?: number | undefined;
  /** Limit of the bandwidth. */
  readonly bytesPerSecond?: number | undefined;
  /** Slicer: average size of the chunks into which data is cut. */
  readonly sliceBytes?: number | undefined;
  /** Pause after each chunk. */
  readonly sliceDelayMs?: number | undefined;
  /** Age at which connections are reset, counted from the start of this fault at the earliest. */
  readonly resetAfterMs?: number | undefined;
  /**
   * No data passes, and connections are closed after this time. With 0 they stay open, like a black hole. Data that was sent
   * during the fault arrives when it ends, as TCP would send it again (Toxiproxy drops it).
   */
  readonly timeoutMs?: number | undefined;
}

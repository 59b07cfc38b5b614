/** Shamir sharing and Feldman commitments. Coefficients are listed with the constant term first. */
import { at, without } from "./collections.js";
import type { Curve, Point } from "./curves.js";

export function evaluate(curve: Curve, coefficients: bigint[], index: number): bigint {
  return coefficients.reduceRight((value, coefficient) => curve.reduce(value * BigInt(index) + coefficient));
}

export function evaluateCommitment(commitment: Point[], index: number): Point {
  return commitment.reduceRight((value, point) => value.multiplyUnsafe(BigInt(index)).add(point));
}

/** Return whether values at consecutive integers lie on a polynomial of degree exactly `threshold` - 1. */
export function hasExactDegree(values: Point[], threshold: number): boolean {
  if (values.some((value) => value.is0())) return false;
  if (threshold === 1) return values.every((value) => value.equals(at(values, 0)));
  const differences = values.slice(1).map((value, position) => value.subtract(at(values, position)));
  return hasExactDegree(differences, threshold - 1);
}

export function lagrangeCoefficient(curve: Curve, indices: number[], index: number): bigint {
  const factors = without(indices, index).map((other) => BigInt(other) * curve.invert(BigInt(other - index)));
  return factors.reduce((product, factor) => curve.reduce(product * factor), 1n);
}

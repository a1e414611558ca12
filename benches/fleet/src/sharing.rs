//! Max-min fair sharing: all flows speed up together, and each stops when something that it uses is exhausted.

/// What a flow uses: positions of resources, and how many bytes pass there for each byte of the flow.
pub(crate) type Uses = Vec<(usize, f64)>;

/// The rate of each flow. Every flow uses at least one resource.
pub(crate) fn fair_rates(mut left: Vec<f64>, flows: &[&Uses]) -> Vec<f64> {
    let mut demand = vec![0.0; left.len()];
    let mut users: Vec<Vec<usize>> = vec![Vec::new(); left.len()];
    for (flow, uses) in flows.iter().enumerate() {
        for &(resource, factor) in *uses {
            demand[resource] += factor;
            users[resource].push(flow);
        }
    }
    let mut rates = vec![None; flows.len()];
    let mut open: Vec<usize> = (0..left.len()).collect();
    loop {
        // Factors are whole numbers, so their sums are exact.
        open.retain(|resource| demand[*resource] > 0.0);
        let shares = open.iter().map(|at| (left[*at] / demand[*at], *at));
        let Some((rate, bottleneck)) = shares.min_by(|a, b| a.0.total_cmp(&b.0)) else {
            return rates.into_iter().flatten().collect();
        };
        for &flow in &users[bottleneck] {
            if rates[flow].is_none() {
                rates[flow] = Some(rate);
                for &(resource, factor) in flows[flow] {
                    left[resource] -= rate * factor;
                    demand[resource] -= factor;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A flow that is slow elsewhere leaves its share to the others, and one that reads fourfold counts fourfold.
    #[test]
    fn what_one_flow_cannot_use_goes_to_the_others() {
        let flows = [vec![(0, 1.0), (1, 1.0)], vec![(1, 1.0)], vec![(1, 4.0)]];
        let rates = fair_rates(vec![2.0, 22.0], &Vec::from_iter(&flows));
        assert_eq!(rates, [2.0, 4.0, 4.0]);
    }
}

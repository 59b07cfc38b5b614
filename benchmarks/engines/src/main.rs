//! Signs one message after another with two signers of a 2 of 3 key: engines ecdsa|bip340|ed25519 SECONDS
//!
//! Messages between the signers are serialized and parsed again. Each signer ends with a signature that its library
//! has verified. Prints one line of JSON. Key generation is not timed.

use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use dkls23_secp256k1::protocols::signing::SignData;
use dkls23_secp256k1::protocols::{Parameters, PartyIndex, re_key::re_key};
use dkls23_secp256k1::{Party, SignSession};
use frost_core::keys::{IdentifierList, KeyPackage, generate_with_dealer};
use frost_core::{Ciphersuite, SigningPackage, aggregate, round1, round2};
use rand_core::OsRng;
use serde::{Serialize, de::DeserializeOwned};

type Message = [u8; 32];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [scheme, seconds] = arguments.as_slice() else {
        panic!("usage: engines ecdsa|bip340|ed25519 SECONDS");
    };
    let limit = Duration::from_secs_f64(seconds.parse().expect("SECONDS is a number"));
    let (library, sign): (&str, Box<dyn Fn(Message)>) = match scheme.as_str() {
        "ecdsa" => ("dkls23-secp256k1", Box::new(dkls())),
        "bip340" => (
            "frost-secp256k1-tr",
            Box::new(frost::<frost_secp256k1_tr::Secp256K1Sha256TR>()),
        ),
        "ed25519" => (
            "frost-ed25519",
            Box::new(frost::<frost_ed25519::Ed25519Sha512>()),
        ),
        _ => panic!("unknown scheme {scheme}"),
    };
    let (began, spent) = (Instant::now(), ProcessTime::now());
    let mut signatures = 0_u64;
    while began.elapsed() < limit {
        signatures += 1;
        let mut message = [0; 32];
        message[24..].copy_from_slice(&signatures.to_be_bytes());
        sign(message);
    }
    println!(
        r#"{{"engine": "{library}", "version": "{}", "scheme": "{scheme}", "signatures": {signatures}, "seconds": {}, "processor_seconds": {}}}"#,
        version(library),
        began.elapsed().as_secs_f64(),
        spent.elapsed().as_secs_f64(),
    );
}

fn version(library: &str) -> &'static str {
    include_str!("../Cargo.lock")
        .split_once(&format!("name = \"{library}\"\nversion = \""))
        .and_then(|(_, rest)| rest.split('"').next())
        .expect("the library is in Cargo.lock")
}

/// Return the message as the other signer receives it, after serializing and parsing it.
fn sent<T: Serialize + DeserializeOwned>(message: &T) -> T {
    let bytes = postcard::to_allocvec(message).expect("a message can be written");
    postcard::from_bytes(&bytes).expect("a message can be read")
}

/// Return the messages that each of the two signers has after an exchange, in the order of the senders.
fn exchanged<T: Serialize + DeserializeOwned>([first, second]: [T; 2]) -> [[T; 2]; 2] {
    let (to_first, to_second) = (sent(&second), sent(&first));
    [[first, to_first], [to_second, second]]
}

fn dkls() -> impl Fn(Message) {
    let parameters = Parameters {
        threshold: 2,
        share_count: 3,
    };
    let secret = k256::Scalar::from(u64::MAX);
    let (parties, _): (Vec<Party>, _) =
        re_key(&parameters, b"key", &secret, None, |_| String::new());
    move |message| {
        let start = |own: usize, other: u8| {
            let data = SignData {
                sign_id: message.to_vec(),
                counterparties: vec![PartyIndex::new(other).expect("not 0")],
                message_hash: message,
            };
            SignSession::new(&parties[own - 1], data).expect("phase 1")
        };
        let ((mut first, to_second), (mut second, to_first)) = (start(1, 2), start(2, 1));
        let (to_second, to_first) = (
            first.phase2(&sent(&to_first)).expect("phase 2"),
            second.phase2(&sent(&to_second)).expect("phase 2"),
        );
        let told = exchanged([
            first.phase3(&sent(&to_first)).expect("phase 3"),
            second.phase3(&sent(&to_second)).expect("phase 3"),
        ]);
        let signature = first.phase4(&told[0], true).expect("phase 4");
        assert!(signature == second.phase4(&told[1], true).expect("phase 4"));
    }
}

fn frost<C: Ciphersuite>() -> impl Fn(Message) {
    let (shares, public) = generate_with_dealer::<C, _>(3, 2, IdentifierList::Default, &mut OsRng)
        .expect("a key can be made");
    let keys: Vec<KeyPackage<C>> = shares
        .into_values()
        .take(2)
        .map(|share| share.try_into().expect("a share is right"))
        .collect();
    let names = [*keys[0].identifier(), *keys[1].identifier()];
    move |message| {
        let [first, second] =
            [0, 1].map(|own| round1::commit(keys[own].signing_share(), &mut OsRng));
        let packages = exchanged([first.1, second.1])
            .map(|told| SigningPackage::new(names.into_iter().zip(told).collect(), &message));
        let shares = exchanged([
            round2::sign(&packages[0], &first.0, &keys[0]).expect("round 2"),
            round2::sign(&packages[1], &second.0, &keys[1]).expect("round 2"),
        ])
        .map(|told| names.into_iter().zip(told).collect());
        let [first, second] = [0, 1]
            .map(|own| aggregate(&packages[own], &shares[own], &public).expect("a signature"));
        assert!(first == second);
    }
}

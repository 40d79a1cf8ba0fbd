//! Tests that the map is linearizable, with all defaults.

use tribunal::checkers::models::{Register, RegisterOp, RegisterRet};
use tribunal::checkers::{Keyed, linearizable};
use tribunal::service::keep_connection;
use tribunal::service::prelude::*;

type Op = (u8, RegisterOp<Option<u32>>);

fn ops() -> impl Strategy<Value = Op> {
    let write = any::<u32>().prop_map(|value| RegisterOp::Write(Some(value)));
    (0..4_u8, prop_oneof![Just(RegisterOp::Read), write])
}

#[tribunal::test]
async fn defaults(trial: Trial) -> Verdict {
    let machine = trial.node("store");
    let folder = machine.folder();
    machine.serve(move |address| axum_store::serve(address, folder.clone()));

    let ask = keep_connection(
        async |client: Client| Ok((client.server, reqwest::Client::new())),
        async |(server, http): &mut (std::net::SocketAddr, reqwest::Client), (key, op): Op| {
            let url = format!("http://{server}/values/{key}");
            if let RegisterOp::Write(value) = op {
                http.put(url).json(&value).send().await?.error_for_status()?;
                return Ok(RegisterRet::Done);
            }
            Ok(RegisterRet::Value(http.get(url).send().await?.json().await?))
        },
    );
    let history = trial.clients(3, ops, ask).await;
    linearizable(&Keyed::new(Register(None)), &history)
}

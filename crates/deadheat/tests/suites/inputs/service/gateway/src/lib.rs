use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use tokio::sync::{Mutex, Notify};

pub struct Account(pub Mutex<i64>);
impl Account {
    pub fn new(n: i64) -> Self {
        Account(Mutex::new(n))
    }
    /// BUG: takes the two locks in the order of the arguments.
    pub async fn transfer(&self, to: &Account, n: i64) {
        let mut a = self.0.lock().await;
        let mut b = to.0.lock().await;
        *a -= n;
        *b += n;
    }
    /// BUG: check and act in two lock scopes.
    pub async fn withdraw(&self, n: i64) -> bool {
        if *self.0.lock().await < n {
            return false;
        }
        *self.0.lock().await -= n;
        true
    }
}

#[derive(Default)]
pub struct Ready {
    flag: AtomicBool,
    notify: Notify,
}
impl Ready {
    pub fn set(&self) {
        self.flag.store(true, SeqCst);
        self.notify.notify_waiters();
    }
    /// BUG: `set` may come between the check and `notified()`.
    pub async fn wait_late(&self) {
        if !self.flag.load(SeqCst) {
            self.notify.notified().await;
        }
    }
    pub async fn wait(&self) {
        let notified = self.notify.notified();
        if !self.flag.load(SeqCst) {
            notified.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{sync::Arc, time::Duration};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::{net, spawn, sync::mpsc, task, time};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn bug_transfer_deadlock() {
        let (a, b) = (Arc::new(Account::new(9)), Arc::new(Account::new(9)));
        let (a2, b2) = (a.clone(), b.clone());
        let x = spawn(async move { a.transfer(&b, 1).await });
        let y = spawn(async move { b2.transfer(&a2, 2).await });
        x.await.unwrap();
        y.await.unwrap();
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn bug_overdraw() {
        let a = Arc::new(Account::new(10));
        let (p, q) = (a.clone(), a.clone());
        let x = spawn(async move { p.withdraw(8).await });
        let y = spawn(async move { q.withdraw(8).await });
        x.await.unwrap();
        y.await.unwrap();
        assert!(*a.0.lock().await >= 0, "overdrawn");
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn bug_lost_notify() {
        let r = Arc::new(Ready::default());
        let r2 = r.clone();
        let w = spawn(async move { r2.wait_late().await });
        r.set();
        time::timeout(Duration::from_secs(5), w)
            .await
            .expect("never woken")
            .unwrap();
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn ok_notify() {
        let r = Arc::new(Ready::default());
        let r2 = r.clone();
        let w = spawn(async move { r2.wait().await });
        r.set();
        time::timeout(Duration::from_secs(5), w)
            .await
            .expect("never woken")
            .unwrap();
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn ok_pipeline() {
        let (tx, mut rx) = mpsc::channel(2);
        for p in 0..3u32 {
            let tx = tx.clone();
            spawn(async move {
                for i in 0..5 {
                    tx.send(p * 5 + i).await.unwrap();
                }
            });
        }
        drop(tx);
        let mut sum = 0;
        while let Some(v) = rx.recv().await {
            sum += v;
        }
        assert_eq!(sum, 105);
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn ok_blocking() {
        let jobs: Vec<_> = (0..4u64).map(|i| task::spawn_blocking(move || i * i)).collect();
        let mut sum = 0;
        for j in jobs {
            sum += j.await.unwrap();
        }
        assert_eq!(sum, 14);
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn ok_heartbeat() {
        let (tx, mut rx) = mpsc::unbounded_channel();
        let beat = spawn(async move {
            let mut tick = time::interval(Duration::from_millis(10));
            loop {
                tick.tick().await;
                if tx.send(()).is_err() {
                    break;
                }
            }
        });
        for _ in 0..3 {
            time::timeout(Duration::from_secs(2), rx.recv()).await.expect("no beat");
        }
        drop(rx);
        beat.await.unwrap();
    }
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn ok_echo() {
        let listener = net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        spawn(async move {
            loop {
                let (mut s, _) = listener.accept().await.unwrap();
                spawn(async move {
                    let mut b = [0; 4];
                    s.read_exact(&mut b).await.unwrap();
                    s.write_all(&b).await.unwrap();
                });
            }
        });
        let clients: Vec<_> = (0..2u8)
            .map(|i| {
                spawn(async move {
                    let mut s = net::TcpStream::connect(addr).await.unwrap();
                    s.write_all(&[i; 4]).await.unwrap();
                    let mut b = [9; 4];
                    s.read_exact(&mut b).await.unwrap();
                    assert_eq!(b, [i; 4]);
                })
            })
            .collect();
        for c in clients {
            c.await.unwrap();
        }
    }
}

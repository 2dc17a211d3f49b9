#include <QtTest>
#include <thread>

static QMutex first, second;

static void lock(QMutex &outer, QMutex &inner) {
    QMutexLocker a(&outer), b(&inner);
}

class Locks : public QObject {
    Q_OBJECT
private slots:
    void ordered() {
        std::thread other([] { lock(first, second); });
        lock(first, second);
        other.join();
    }
    void swapped() {
        std::thread other([] { lock(second, first); });
        lock(first, second);
        other.join();
    }
    void rows_data() {
        QTest::addColumn<int>("number");
        QTest::newRow("first row") << 1;
        QTest::newRow("second row") << 1;
    }
    void rows() {
        QFETCH(int, number);
        QCOMPARE(number, 1);
    }
};

QTEST_GUILESS_MAIN(Locks)
#include "qt.moc"
